package rescuehost

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// memFS is the file system of one boot. It lives in memory and has no links, owners or permissions. Paths are absolute
// and clean, and errors are values of syscall.Errno.
type memFS struct {
	mu       sync.RWMutex
	root     *node
	capacity int64 // bytes for regular files
	used     int64
}

// node is a directory if children is set, a device if device is set, a file of /proc or /sys if generate is set, and
// otherwise a regular file.
type node struct {
	data     []byte
	children map[string]*node
	device   device
	generate func() []byte
}

func newDir() *node { return &node{children: map[string]*node{}} }

// size returns the bytes in a file, or in all files below a directory.
func (n *node) size() int64 {
	sum := int64(len(n.data))
	for _, child := range n.children {
		sum += child.size()
	}
	return sum
}

// lookup returns a node and its directory. If only the last element is missing, it returns the directory with ENOENT.
// The caller holds m.mu.
func (m *memFS) lookup(name string) (n, dir *node, err error) {
	name = path.Clean("/" + name)
	if name == "/" {
		return m.root, nil, nil
	}
	n = m.root
	for element := range strings.SplitSeq(name[1:], "/") {
		if n == nil {
			return nil, nil, syscall.ENOENT
		}
		if n.children == nil {
			return nil, nil, syscall.ENOTDIR
		}
		n, dir = n.children[element], n
	}
	if n == nil {
		return nil, dir, syscall.ENOENT
	}
	return n, dir, nil
}

// mkdirAll returns the directory at a path below n, and creates it with its parents if necessary.
func (n *node) mkdirAll(name string) (*node, error) {
	for element := range strings.SplitSeq(name, "/") {
		if element == "" || element == "." {
			continue
		}
		if n.children[element] == nil {
			n.children[element] = newDir()
		}
		if n = n.children[element]; n.children == nil {
			return nil, syscall.ENOTDIR
		}
	}
	return n, nil
}

// put adds or replaces a node below n, and creates its directories. It does nothing if a file is in their way.
func (n *node) put(name string, child *node) {
	if dir, err := n.mkdirAll(path.Dir(name)); err == nil {
		dir.children[path.Base(name)] = child
	}
}

func (m *memFS) mkdirAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := m.root.mkdirAll(name)
	return err
}

// put adds or replaces one of the system's own files, which do not count against the capacity.
func (m *memFS) put(name string, n *node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.put(name, n)
}

func (m *memFS) putText(name, text string) { m.put(name, &node{data: []byte(text)}) }

func (m *memFS) putGenerated(name string, generate func() []byte) {
	m.put(name, &node{generate: generate})
}

// remove deletes a file or an empty directory, or with recursive set any directory.
func (m *memFS) remove(name string, recursive bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, dir, err := m.lookup(name)
	switch {
	case err != nil:
		return err
	case dir == nil:
		return syscall.EBUSY
	case len(n.children) > 0 && !recursive:
		return syscall.ENOTEMPTY
	}
	m.used -= n.size()
	delete(dir.children, path.Base(name))
	return nil
}

// rename moves a file or directory, and replaces a file that has the new name.
func (m *memFS) rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, fromDir, err := m.lookup(from)
	if err != nil {
		return err
	}
	old, toDir, err := m.lookup(to)
	switch {
	case old != nil && old.children != nil:
		return syscall.EISDIR
	case toDir == nil:
		return err
	case fromDir == nil || strings.HasPrefix(to, from+"/"):
		return syscall.EINVAL
	}

	if old != nil && old != n {
		m.used -= old.size()
	}
	delete(fromDir.children, path.Base(from))
	toDir.children[path.Base(to)] = n
	return nil
}

func (m *memFS) stat(name string) (fs.FileInfo, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, _, err := m.lookup(name)
	if err != nil {
		return nil, err
	}
	return fileInfo{path.Base(name), int64(len(n.data)), n}, nil
}

func (m *memFS) isDir(name string) bool {
	info, err := m.stat(name)
	return err == nil && info.IsDir()
}

// readDir returns the entries of a directory, sorted by name.
func (m *memFS) readDir(name string) ([]fs.DirEntry, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, _, err := m.lookup(name)
	if err != nil {
		return nil, err
	}
	if n.children == nil {
		return nil, syscall.ENOTDIR
	}

	var entries []fs.DirEntry
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		child := n.children[name]
		entries = append(entries, fs.FileInfoToDirEntry(fileInfo{name, int64(len(child.data)), child}))
	}
	return entries, nil
}

type fileInfo struct {
	name string
	size int64
	node *node
}

func (i fileInfo) Name() string       { return i.name }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) ModTime() time.Time { return time.Time{} }
func (i fileInfo) IsDir() bool        { return i.node.children != nil }
func (i fileInfo) Sys() any           { return i.node }

func (i fileInfo) Mode() fs.FileMode {
	switch i.node.device.(type) {
	case blockDevice:
		return fs.ModeDevice | 0o660
	case charDevice:
		return fs.ModeDevice | fs.ModeCharDevice | 0o666
	}
	if i.IsDir() {
		return fs.ModeDir | 0o755
	}
	return 0o644
}
