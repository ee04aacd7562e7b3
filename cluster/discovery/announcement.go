package discovery

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
)

// Announcement is the content of one datagram. It carries no time, because it must
// work between machines whose clocks are wrong.
type Announcement struct {
	Node    string `json:"node"`
	Addr    string `json:"addr"` // IP:port of its cluster port
	Manager bool   `json:"manager,omitempty"`
	Seeking bool   `json:"seeking,omitempty"` // asks the managers to announce themselves
}

// magic begins each datagram. No gossip packet, which shares the port, begins like it.
const magic = "dhow-discovery/1"

// Key derives the key of announcements from a secret of the cluster. The result does
// not reveal the secret, so a worker may store it.
func Key(secret []byte) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte(magic))
	return h.Sum(nil)
}

// codec encrypts and authenticates announcements.
type codec struct{ aead cipher.AEAD }

func newCodec(key []byte) (codec, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return codec{}, fmt.Errorf("discovery key: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return codec{aead}, err
}

func (c codec) encode(a Announcement) ([]byte, error) {
	plain, err := json.Marshal(a)
	if err != nil {
		return nil, err
	}
	return c.aead.Seal([]byte(magic), nil, plain, nil), nil
}

// decode returns false for anything but an announcement of this cluster.
func (c codec) decode(packet []byte) (Announcement, bool) {
	var a Announcement
	sealed, ok := bytes.CutPrefix(packet, []byte(magic))
	if !ok {
		return a, false
	}
	plain, err := c.aead.Open(nil, nil, sealed, nil)
	if err == nil {
		err = json.Unmarshal(plain, &a)
	}
	return a, err == nil
}
