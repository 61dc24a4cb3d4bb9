package squashfs

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

const directoryMode = fs.ModeDir | 0o755

// node is a file in the tree.
type node struct {
	File
	name     string
	children []*node // sorted by name; the kernel relies on that

	number uint32
	inode  position
}

// buildTree validates the files and returns the root directory.
func buildTree(files []File) (*node, error) {
	nodes := map[string]*node{".": {File: File{Path: ".", Mode: directoryMode}}}
	given := map[string]bool{}
	for _, f := range files {
		f.Path = path.Clean(strings.TrimLeft(f.Path, "/"))
		if given[f.Path] {
			return nil, fmt.Errorf("pack %s: it is listed twice", f.Path)
		}
		given[f.Path] = true

		if err := validatePath(f.Path); err != nil {
			return nil, fmt.Errorf("pack %q: %w", f.Path, err)
		}
		if err := validateContents(f); err != nil {
			return nil, fmt.Errorf("pack %q: %w", f.Path, err)
		}
		if f.Mode.IsDir() && isShared(f.Path) {
			f.Mode = directoryMode
		}
		ensureNode(nodes, f.Path).File = f
	}

	for _, n := range nodes {
		if !n.Mode.IsDir() && (len(n.children) > 0 || n.Path == ".") {
			return nil, fmt.Errorf("pack %s: it must be a directory", n.Path)
		}
		slices.SortFunc(n.children, func(a, b *node) int { return strings.Compare(a.name, b.name) })
	}
	return nodes["."], nil
}

func validatePath(p string) error {
	if len(p) > maxPathLength {
		return fmt.Errorf("the path is longer than %d bytes", maxPathLength)
	}
	for name := range strings.SplitSeq(p, "/") {
		switch {
		case name == "..":
			return errors.New("the path escapes the root")
		case len(name) > maxNameLength:
			return fmt.Errorf("a name is longer than %d bytes", maxNameLength)
		case strings.ContainsRune(name, 0):
			return errors.New("a name has a zero byte")
		}
	}
	return nil
}

func validateContents(f File) error {
	switch f.Mode.Type() {
	case fs.ModeDir:
	case fs.ModeSymlink:
		if f.Link == "" || len(f.Link) > maxPathLength || strings.ContainsRune(f.Link, 0) {
			return fmt.Errorf("the target of a link must have 1 to %d bytes, and no zero byte", maxPathLength)
		}
	case 0:
		if f.Size < 0 || f.Size > 0 && f.Open == nil {
			return fmt.Errorf("%d bytes cannot be read", f.Size)
		}
	default:
		return errors.New("it is not a regular file, a directory or a symbolic link")
	}
	return nil
}

// sharedLocalDirectories are those below /usr/local that Talos has, or that extensions use by convention.
var sharedLocalDirectories = []string{
	"bin", "etc", "etc/containers", "glibc", "include", "lib", "lib/containers", "lib/kubelet", "lib/kubelet/credentialproviders",
	"lib64", "libexec", "sbin", "share",
}

// isShared reports whether Talos or other extensions have the directory too. Outside /usr/local, extensions may only add to
// Talos' directories.
func isShared(dir string) bool {
	rest, local := strings.CutPrefix(dir, "usr/local/")
	return !local || slices.Contains(sharedLocalDirectories, rest)
}

// ensureNode returns the node of a path. It creates missing nodes as directories.
func ensureNode(nodes map[string]*node, p string) *node {
	if n := nodes[p]; n != nil {
		return n
	}
	n := &node{File: File{Path: p, Mode: directoryMode}, name: path.Base(p)}
	parent := ensureNode(nodes, path.Dir(p))
	nodes[p], parent.children = n, append(parent.children, n)
	return n
}

// assignNumbers numbers the inodes after last, in the order in which they are written. It returns the highest number.
func (n *node) assignNumbers(last uint32) uint32 {
	for _, child := range n.children {
		last = child.assignNumbers(last)
	}
	n.number = last + 1
	return n.number
}

var specialPermissions = map[fs.FileMode]uint16{fs.ModeSetuid: 0o4000, fs.ModeSetgid: 0o2000, fs.ModeSticky: 0o1000}

func (n *node) header(inodeType uint16) inodeHeader {
	h := inodeHeader{Type: inodeType, Permissions: uint16(n.Mode.Perm()), Number: n.number}
	for mode, bit := range specialPermissions {
		if n.Mode&mode != 0 {
			h.Permissions |= bit
		}
	}
	return h
}

// basicType returns the type for the entry in a directory, which is never an extended type.
func (n *node) basicType() uint16 {
	switch n.Mode.Type() {
	case fs.ModeDir:
		return typeDirectory
	case fs.ModeSymlink:
		return typeSymlink
	}
	return typeFile
}
