package tier

import (
	"os"
	"path/filepath"
)

// Path returns the absolute form of a path that is relative to the repository's root. It is for helpers, which run in
// the directory of whichever package is under test.
func Path(relative string) string {
	dir, _ := os.Getwd() // without it, callers report the file as missing
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return filepath.Join(dir, relative)
}
