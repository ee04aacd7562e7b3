package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
)

func TestADamagedDatabaseIsNamed(t *testing.T) {
	cfg := Config{DataDir: "/srv/dhow", Log: slog.New(slog.DiscardHandler)}
	err := catchCorruption(cfg, "images", func() error { panic("page 4 already freed") })
	if err == nil || !strings.Contains(err.Error(), "/srv/dhow/images is damaged: page 4 already freed; move it away") {
		t.Errorf("damaged images: %v", err)
	}
	if err := catchCorruption(cfg, "images", func() error { return fs.ErrExist }); !errors.Is(err, fs.ErrExist) {
		t.Errorf("an error is to stay as it is: %v", err)
	}
}
