package atomicfile

import "io/fs"

// Write is WriteUnsynced on Windows, which renameio does not support.
func Write(path string, data []byte, _ fs.FileMode) error { return WriteUnsynced(path, data) }
