//go:build !linux

package logs

// DroppedPackets is not implemented on this OS.
func (r *Receiver) DroppedPackets() (int64, bool) { return 0, false }
