//go:build !linux

package logs

// freeBytes is not implemented on this OS. A failed write reveals a full disk instead.
func freeBytes(string) (int64, bool) { return 0, false }
