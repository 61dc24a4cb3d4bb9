package world

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
)

// chunkSize is the unit in which a disk stores data.
const chunkSize = 64 << 10

// diskChunk holds chunkSize bytes of a disk. A shared chunk is read-only.
type diskChunk struct {
	data   []byte
	shared bool
}

// ErrIO is the error of a failing disk.
var ErrIO = errors.New("input/output error")

// Disk is a sparse block device: unwritten and zeroed ranges take no memory. It implements io.ReaderAt and io.WriterAt, and
// survives power cuts.
type Disk struct {
	Name       string // sda, nvme0n1
	Model      string
	Serial     string
	WWN        string // as lsblk prints it: eui.…, 0x5002…, "" if none
	SizeBytes  int64
	Rotational bool
	Transport  string // nvme, sata, scsi

	mu      sync.RWMutex
	machine *Machine
	chunks  map[int64]diskChunk
	written int64
}

func (d *Disk) attach(m *Machine) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.machine = m
}

// Symlinks returns the stable names that udev creates for a disk.
func (d *Disk) Symlinks() []string {
	var all []string
	prefix := "/dev/disk/by-id/"
	switch {
	case d.Transport == "nvme":
		if d.WWN != "" {
			all = append(all, prefix+"nvme-"+d.WWN)
		}
		if d.Serial != "" {
			all = append(all, prefix+"nvme-"+strings.ReplaceAll(d.Model, " ", "_")+"_"+d.Serial)
		}
	case d.WWN != "":
		all = append(all, prefix+"wwn-"+d.WWN)
	}
	if d.Transport != "nvme" && d.Serial != "" {
		kind := "scsi-0" + map[string]string{"QEMU HARDDISK": "QEMU_", "Volume": "HC_"}[d.Model] // with the vendor
		if d.Transport == "sata" {
			kind = "ata-"
		}
		all = append(all, prefix+kind+strings.ReplaceAll(d.Model, " ", "_")+"_"+d.Serial)
	}
	return all
}

// ReadAt implements io.ReaderAt. Unwritten ranges read as zeroes.
func (d *Disk) ReadAt(p []byte, off int64) (int, error) {
	if off >= d.SizeBytes {
		return 0, io.EOF
	}
	n, eof := len(p), error(nil)
	if int64(n) > d.SizeBytes-off {
		n, eof = int(d.SizeBytes-off), io.EOF
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	for done := 0; done < n; {
		pos := off + int64(done)
		chunkOffset := int(pos % chunkSize)
		part := min(n-done, chunkSize-chunkOffset)
		if c := d.chunks[pos/chunkSize].data; c != nil {
			copy(p[done:done+part], c[chunkOffset:])
		} else {
			clear(p[done : done+part])
		}
		done += part
	}
	return n, eof
}

// WriteAt implements io.WriterAt. With the DiskFails fault, writes past the middle of an image return ErrIO.
func (d *Disk) WriteAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > d.SizeBytes {
		return 0, errors.New("no space left on device")
	}
	if d.machine != nil && d.machine.CurrentFaults().DiskFails && off > ImageSize/2 {
		return 0, ErrIO
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.chunks == nil {
		d.chunks = map[int64]diskChunk{}
	}
	for done := 0; done < len(p); {
		pos := off + int64(done)
		chunkOffset := int(pos % chunkSize)
		part := min(len(p)-done, chunkSize-chunkOffset)
		d.writeChunk(pos/chunkSize, chunkOffset, p[done:done+part])
		done += part
	}
	d.written += int64(len(p))
	return len(p), nil
}

// writeChunk writes p at an offset within one chunk. The caller holds d.mu.
func (d *Disk) writeChunk(index int64, offset int, p []byte) {
	if d.chunks[index].data == nil && isZero(p) {
		return
	}
	if len(p) == chunkSize {
		delete(d.chunks, index)
		if !isZero(p) {
			d.chunks[index] = d.internChunk(p)
		}
		return
	}
	c := d.writableChunk(index)
	copy(c, d.chunks[index].data)
	copy(c[offset:], p)
	d.chunks[index] = diskChunk{data: c}
	if isZero(p) && isZero(c) {
		delete(d.chunks, index)
	}
}

// writableChunk returns the chunk's buffer, or a new zeroed one if the chunk is missing or shared. The caller holds d.mu.
func (d *Disk) writableChunk(index int64) []byte {
	if c := d.chunks[index]; c.data != nil && !c.shared {
		return c.data
	}
	return make([]byte, chunkSize)
}

// internChunk returns a chunk with content p, shared with other disks of the world where possible.
func (d *Disk) internChunk(p []byte) diskChunk {
	if d.machine == nil {
		return diskChunk{data: bytes.Clone(p)}
	}
	return diskChunk{data: d.machine.World.chunkPool.intern(p), shared: true}
}

// Discard zeroes a range, like TRIM.
func (d *Disk) Discard(off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.chunks {
		start := i * chunkSize
		switch {
		case start >= off && start+chunkSize <= off+n:
			delete(d.chunks, i)
		case start < off+n && start+chunkSize > off:
			from, to := max(off, start)-start, min(off+n, start+chunkSize)-start
			c := d.writableChunk(i)
			copy(c, d.chunks[i].data)
			clear(c[from:to])
			d.chunks[i] = diskChunk{data: c}
		}
	}
}

// IsZeroRange reports whether a range contains only zeroes. It is much faster than reading the range.
func (d *Disk) IsZeroRange(off, n int64) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for i, c := range d.chunks {
		from, to := max(off, i*chunkSize)-i*chunkSize, min(off+n, (i+1)*chunkSize)-i*chunkSize
		if from < to && !isZero(c.data[from:to]) {
			return false
		}
	}
	return true
}

// BytesWritten returns the number of bytes written since the disk was created.
func (d *Disk) BytesWritten() int64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.written
}

// MemoryUsed returns the bytes of memory that the contents take, including chunks shared with other disks.
func (d *Disk) MemoryUsed() int64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return int64(len(d.chunks)) * chunkSize
}

func isZero(p []byte) bool {
	for len(p) >= 8 {
		if p[0]|p[1]|p[2]|p[3]|p[4]|p[5]|p[6]|p[7] != 0 {
			return false
		}
		p = p[8:]
	}
	for _, b := range p {
		if b != 0 {
			return false
		}
	}
	return true
}
