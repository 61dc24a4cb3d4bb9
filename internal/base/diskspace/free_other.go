//go:build !linux

package diskspace

// Free reports that the free space is unknown. Outside Linux no reserve is kept, and a failed write reveals a full disk.
func Free(string) (int64, bool) { return 0, false }
