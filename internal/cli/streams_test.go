package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/doctor"
)

// A server in a container may have no folder to write to.
func TestServeNeedsNoFolderUnlessObjectsAreDeclared(t *testing.T) {
	t.Parallel()
	e := env{"TIDEWIRE_STREAMS_OBJECTS": "sqlite:" + filepath.Join(t.TempDir(), "none", "objects.db")}
	s := serve(t, openConfig, e)
	if strings.Count(s.stderr.String(), "object log storage unavailable") != 1 {
		t.Errorf("logged %s", s.stderr)
	}
	_, _, err := tw(t, nil, "object", "append", "a", "x", "--url", s.url, "--key", "backend-key-0123456789")
	if err == nil || !strings.Contains(err.Error(), "HISTORY_UNAVAILABLE") || exitCode(err) != exitAway {
		t.Errorf("append: %v", err)
	}
	if _, _, err := tw(t, nil, "object", "publish", "a", "c", "x", "--url", s.url, "--key", "backend-key-0123456789"); err != nil {
		t.Errorf("publish needs no file: %v", err)
	}
	_, _, err = tw(t, e, "serve", "-c", writeConfig(t, objectsYAML))
	wantConfigError(t, err, "streams.objects", "no such file or directory")
}

func TestServeMakesNoDatabase(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "misspelt.db")
	_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, "database: sqlite:"+path+"\nqueries: [{name: q, from: cards, guard: public}]"))
	wantConfigError(t, err, "database", "no such file or directory")
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file: %v", err)
	}
}

func TestFileOfObjectsIsMadeOnlyIfOneCanBeUsed(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "objects.db")
	e := env{"TIDEWIRE_STREAMS_OBJECTS": "sqlite:" + path}
	if err := serve(t, "auth: {anonymous: true}\nchannels: [{pattern: a, guard: public}]", e).stop(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("there is a file: %v", err)
	}
	if err := serve(t, openConfig, e).stop(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Errorf("a backend may use objects: %v", err)
	}
}

// An administrator checks as root what runs as another user, before the first start and beside the
// server.
func TestDoctorDoesNoHarm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	yaml := "limits: {connections: 10}\nstreams: {channels: 'sqlite:" + dir + "/channels.db', objects: 'sqlite:" + dir + "/objects.db'}\n" + objectsYAML
	e := env{"TIDEWIRE_STREAMS_OBJECTS": ""}
	examine := func(when, yaml string) (string, error) {
		t.Helper()
		before, _ := filepath.Glob(dir + "/*")
		out, _, err := tw(t, e, "doctor", "-c", writeConfig(t, yaml))
		if after, _ := filepath.Glob(dir + "/*"); len(after) != len(before) {
			t.Errorf("%s: there were %v, and now %v", when, before, after)
		}
		return out, err
	}
	if out, err := examine("before the first start", yaml); err != nil {
		t.Errorf("before the first start: %v\n%s", err, out)
	}
	s := serve(t, yaml, e)
	if out, err := examine("beside the server", yaml); err != nil {
		t.Errorf("beside the server: %v\n%s", err, out)
	}
	if err := s.stop(); err != nil {
		t.Error(err)
	}
	out, err := examine("no database", yaml+"database: sqlite:"+dir+"/app.db\n")
	if !errors.Is(err, doctor.ErrUnwell) || !strings.Contains(out, "FAIL  database: ") {
		t.Errorf("no database: %v\n%s", err, out)
	}
	out, err = examine("no folder", strings.ReplaceAll(yaml, dir, dir+"/none"))
	if !errors.Is(err, doctor.ErrUnwell) || strings.Count(out, "FAIL  streams.") != 2 {
		t.Errorf("no folder: %v\n%s", err, out)
	}
}
