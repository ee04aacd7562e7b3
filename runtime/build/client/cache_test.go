package client

import (
	"path/filepath"
	"testing"
)

func TestCaches(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	none := filepath.Join(t.TempDir(), "none")
	got, err := caches([]string{"example.com/web:cache", "type=local,src=" + none, "Type=s3,Region=eu,bucket=b"})
	if err != nil || len(got) != 3 {
		t.Fatalf("%v, %v", got, err)
	}
	if got[0].Type != "registry" || got[0].Attrs["ref"] != "example.com/web:cache" {
		t.Errorf("a mere name is %v", got[0])
	}
	if a := got[2].Attrs; a["region"] != "eu" || a["access_key_id"] != "id" {
		t.Errorf("s3 has %v", a)
	}
	there, missing := existingCaches(got)
	if len(there) != 2 || len(missing) != 1 || missing[0] != none {
		t.Errorf("%v are there, %v are not", there, missing)
	}
	for _, bad := range []string{"ref=x", "type=local,src"} {
		if _, err := caches([]string{bad}); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}
