package stack

// Disk is a node's report of its named volumes. It is never changed in place.
type Disk struct {
	// ID is a fingerprint of the machine and its volumes directory. It survives a
	// change of node ID, and it differs on a clone. Older releases report none.
	ID      string                `json:"id,omitempty"`
	Volumes map[string]DiskVolume `json:"volumes,omitempty"` // by name
	Removed []string              `json:"removed,omitempty"` // IDs of the volumes that were last removed on purpose
}

// DiskVolume is one volume of a Disk.
type DiskVolume struct {
	// ID tells volumes of one name apart. A clone of the disk has the same IDs. It is
	// empty if it is unknown.
	ID     string `json:"id,omitempty"`
	Blank  bool   `json:"blank,omitempty"`  // empty and unused
	Shared bool   `json:"shared,omitempty"` // any node's volume of this name will do; see Volume.OneNode
}

// VolumeCopy is what the managers know of a named volume on one node.
type VolumeCopy struct {
	Name     string `json:"name"`
	Node     string `json:"node"` // ID
	Hostname string `json:"hostname,omitempty"`
	Down     bool   `json:"down,omitempty"`    // its node is down
	Active   bool   `json:"active,omitempty"`  // services use this copy
	Spare    bool   `json:"spare,omitempty"`   // services use another copy, or did until that was removed
	PerNode  bool   `json:"perNode,omitempty"` // a stack wants a volume of this name on each node
}

// PerNodeVolumes returns the names of the volumes that a service mounts and that do
// not tie it to one node. They are the complement of LocalVolumes.
func (s Stack) PerNodeVolumes(svc *Service) (names []string) {
	global := svc.Mode == Global || svc.Mode == GlobalJob
	for _, m := range svc.Container.Mounts {
		if v, ok := s.Volumes[m.Source]; ok && m.Type == MountVolume && (global || !v.OneNode()) {
			names = append(names, v.Name)
		}
	}
	return names
}
