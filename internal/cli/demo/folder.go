package demo

import (
	"fmt"
	"io/fs"
	"os"
)

// MakeFolder makes the folder of a demo, unless it exists. It refuses one that another user
// controls, which may hold links or a known key. The name of [DefaultDir] is easy to guess.
func MakeFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	for _, look := range []func(string) (fs.FileInfo, error){os.Lstat, os.Stat} { // a link, and what it leads to
		info, err := look(dir)
		if err != nil {
			return fmt.Errorf("demo: %w", err)
		}
		if !ours(info) || info.IsDir() && info.Mode()&0o002 != 0 {
			return fmt.Errorf("demo: another user can write to the folder %s: choose another one with --dir", dir)
		}
	}
	return nil
}
