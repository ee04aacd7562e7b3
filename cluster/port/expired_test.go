package port

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/overlaynet/nettest"
	"github.com/dhow-project/dhow/stack"
)

func TestAnExpiredCertificateReachesOnlyTheMembershipPath(t *testing.T) {
	w := newTestCluster(t)
	server, old := w.add("n1", stack.RoleManager), w.add("n2", stack.RoleManager)
	server.HandleHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, Expired(r)) }))
	post := func(path string) (string, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://n1"+path, nil)
		nettest.Must(t, err)
		return do(old.HTTPClient("n1"), req)
	}
	old.renew(time.Minute, time.Now().Add(-10*time.Minute))
	if got, err := post(MembershipPath); err != nil || !strings.Contains(got, "ended at") {
		t.Errorf("the membership path: %q, %v", got, err)
	}
	if _, err := post("/other"); err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("another path: %v", err)
	}
	old.renew(time.Hour, time.Now())
	if got, err := post("/other"); err != nil || got != "<nil>" {
		t.Errorf("after a renewal: %q, %v", got, err)
	}
}
