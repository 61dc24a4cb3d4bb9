//go:build !linux

package diskspace

// Free is not implemented on this OS. A failed write reveals a full disk instead.
func Free(string) (int64, bool) { return 0, false }
