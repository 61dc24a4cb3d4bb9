package rescuehost

import (
	"bytes"
	"io"
	"os"
	"path"
	"sync"
	"syscall"
)

type device interface {
	io.ReaderAt
	io.WriterAt
}

// charDevice is /dev/zero if true, and /dev/null if false.
type charDevice bool

const (
	devNull charDevice = false
	devZero charDevice = true
)

func (d charDevice) ReadAt(p []byte, _ int64) (int, error) {
	if d == devNull {
		return 0, io.EOF
	}
	clear(p)
	return len(p), nil
}

func (charDevice) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// file is an open file.
type file struct {
	fs      *memFS
	node    *node
	append  bool
	onClose func() // may be nil

	mu     sync.Mutex // the commands of a pipeline share a redirected stderr
	offset int64
}

// open opens a file with the flags of package os.
func (m *memFS) open(name string, flag int) (*file, error) {
	m.mu.Lock()
	n, err := m.openNode(name, flag)
	m.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if n.generate != nil {
		n = &node{data: n.generate()}
	}
	return &file{fs: m, node: n, append: flag&os.O_APPEND != 0}, nil
}

// openNode finds, creates or truncates the node for open. The caller holds m.mu.
func (m *memFS) openNode(name string, flag int) (*node, error) {
	n, dir, err := m.lookup(name)
	switch {
	case n == nil && dir != nil && flag&os.O_CREATE != 0:
		n = &node{}
		dir.children[path.Base(name)] = n
	case err != nil:
		return nil, err
	case n.children != nil:
		return nil, syscall.EISDIR
	case n.generate != nil && flag&os.O_WRONLY != 0:
		return nil, syscall.EACCES
	case flag&os.O_TRUNC != 0:
		m.used -= int64(len(n.data))
		n.data = nil
	}
	return n, nil
}

// open opens a file. When a disk is closed after writing, udev has the kernel read its partition table again.
func (h *Host) open(name string, flag int) (*file, error) {
	f, err := h.fs.open(name, flag)
	if err != nil {
		return nil, err
	}
	if d, ok := f.node.device.(*disk); ok && flag&os.O_WRONLY != 0 {
		f.onClose = func() { _ = h.rereadPartitions(d) }
	}
	return f, nil
}

// readFile returns the contents of a file that is not a device.
func (m *memFS) readFile(name string) ([]byte, error) {
	f, err := m.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	if f.node.device != nil {
		return nil, syscall.EINVAL
	}
	return io.ReadAll(f)
}

func (f *file) Read(p []byte) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.node.device != nil {
		n, err = f.node.device.ReadAt(p, f.offset)
	} else {
		f.fs.mu.RLock()
		n, err = bytes.NewReader(f.node.data).ReadAt(p, f.offset)
		f.fs.mu.RUnlock()
	}
	f.offset += int64(n)
	return n, err
}

func (f *file) Write(p []byte) (n int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.node.device != nil {
		n, err = f.writeDevice(p)
	} else {
		n, err = f.writeRegular(p)
	}
	f.offset += int64(n)
	return n, err
}

// writeDevice writes as much as fits on the device.
func (f *file) writeDevice(p []byte) (int, error) {
	b, ok := f.node.device.(blockDevice)
	if !ok || f.offset+int64(len(p)) <= b.Size() {
		return f.node.device.WriteAt(p, f.offset)
	}
	if f.offset >= b.Size() {
		return 0, syscall.ENOSPC
	}
	n, err := b.WriteAt(p[:b.Size()-f.offset], f.offset)
	if err == nil {
		err = syscall.ENOSPC
	}
	return n, err
}

func (f *file) writeRegular(p []byte) (int, error) {
	m, n := f.fs, f.node
	m.mu.Lock()
	defer m.mu.Unlock()
	if f.append {
		f.offset = int64(len(n.data))
	}
	if growth := f.offset + int64(len(p)-len(n.data)); growth > 0 {
		if m.used+growth > m.capacity {
			return 0, syscall.ENOSPC
		}
		n.data = append(n.data, make([]byte, growth)...)
		m.used += growth
	}
	return copy(n.data[f.offset:], p), nil
}

func (f *file) Close() error {
	if f.onClose != nil {
		f.onClose()
	}
	return nil
}
