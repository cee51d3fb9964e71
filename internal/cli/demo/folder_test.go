//go:build unix

package demo

import (
	"os"
	"path/filepath"
	"testing"
)

// Another user may have put a known key, or links, into such a folder.
func TestFolderThatAnotherUserControlsIsRefused(t *testing.T) {
	open, foreign := filepath.Join(t.TempDir(), "open"), "/usr"
	if err := os.Mkdir(open, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(open, 0o777); err != nil { // Mkdir heeds the umask
		t.Fatal(err)
	}
	if os.Getuid() == 0 { // to whom /usr belongs
		foreign = t.TempDir()
		if err := os.Chown(foreign, 12345, 12345); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{open, foreign} {
		if _, err := signingKey(dir); err == nil {
			t.Errorf("%s was accepted", dir)
		}
	}
	own := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(own, link); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{filepath.Join(own, "new"), own, link} {
		if _, err := signingKey(dir); err != nil {
			t.Errorf("an own folder: %v", err)
		}
	}
}
