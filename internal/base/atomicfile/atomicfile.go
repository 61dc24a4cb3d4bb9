// Package atomicfile replaces files so that readers see either the old or the new contents. A symbolic link is replaced, not
// followed.
package atomicfile

import "os"

// WriteUnsynced replaces the file at path with one of mode 0600, which a power failure may leave incomplete. Its temporary file
// is always path+".new", so crashes do not accumulate files, but callers must not write the same path concurrently.
func WriteUnsynced(path string, data []byte) error {
	temporary := path + ".new"
	err := os.WriteFile(temporary, data, 0o600)
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary)
	}
	return err
}
