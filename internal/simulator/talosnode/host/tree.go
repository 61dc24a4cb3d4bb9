package host

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// fileTree is a snapshot of the file system, keyed by absolute path.
type fileTree map[string]File

// add inserts or replaces a file, and creates its parent directories.
func (t fileTree) add(f File) {
	t[f.Path] = f
	for dir := path.Dir(f.Path); ; dir = path.Dir(dir) {
		if _, ok := t[dir]; !ok {
			t[dir] = File{Path: dir, Dir: true, Mode: 0o755}
		}
		if dir == "/" {
			return
		}
	}
}

// lstat finds a file, following links in the path but not in its last element.
func (t fileTree) lstat(name string) (File, error) {
	clean := path.Clean(name)
	if f, ok := t[clean]; ok {
		return f, nil
	}
	for dir := path.Dir(clean); dir != "/" && dir != "."; dir = path.Dir(dir) {
		if f, ok := t[dir]; ok && f.Link != "" {
			return t.lstat(path.Join(resolveLink(f), strings.TrimPrefix(clean, dir)))
		}
	}
	return File{}, fmt.Errorf("lstat %s: no such file or directory", name)
}

// stat finds a file and follows links.
func (t fileTree) stat(name string) (File, error) {
	f, err := t.lstat(name)
	for i := 0; err == nil && f.Link != "" && i < 8; i++ {
		f, err = t.lstat(resolveLink(f))
	}
	if err != nil || name == "" || !path.IsAbs(name) {
		return File{}, fmt.Errorf("stat %s: no such file or directory", name)
	}
	return f, nil
}

func resolveLink(f File) string {
	if path.IsAbs(f.Link) {
		return f.Link
	}
	return path.Join(path.Dir(f.Path), f.Link)
}

// walk lists a directory and its entries up to depth levels down (negative: all), in the order of filepath.Walk. It follows
// links on the way to dir, but the returned paths keep dir as their prefix.
func (t fileTree) walk(dir string, depth int) ([]File, error) {
	found, err := t.lstat(dir)
	if err != nil {
		return nil, err
	}
	root := found.Path
	var all []File
	for _, name := range slices.SortedFunc(maps.Keys(t), compareWalkOrder) {
		if name != root && !strings.HasPrefix(name, strings.TrimSuffix(root, "/")+"/") {
			continue
		}
		if depth >= 0 && pathDepth(name)-pathDepth(root) > depth {
			continue
		}
		f := t[name]
		f.Path = path.Join(dir, strings.TrimPrefix(name, root))
		all = append(all, f)
	}
	return all, nil
}

// compareWalkOrder sorts a directory's entries before its next sibling.
func compareWalkOrder(a, b string) int {
	return slices.Compare(strings.Split(strings.Trim(a, "/"), "/"), strings.Split(strings.Trim(b, "/"), "/"))
}

func pathDepth(name string) int {
	if name == "/" {
		return 0
	}
	return strings.Count(name, "/")
}

// relativeName returns name relative to root. The root itself is ".", or its base name if it is a file.
func relativeName(root, name string, isDir bool) string {
	if root == name {
		if isDir {
			return "."
		}
		return path.Base(name)
	}
	return strings.TrimPrefix(strings.TrimPrefix(name, strings.TrimSuffix(root, "/")), "/")
}

func (f File) size() int64 {
	switch {
	case f.Dir:
		return 4096
	case f.Link != "":
		return int64(len(f.Link))
	case f.Size != 0:
		return f.Size
	}
	return int64(len(f.Contents))
}

// mode returns Go's mode bits, which Talos sends as they are.
func (f File) mode() fs.FileMode {
	mode := fs.FileMode(f.Mode)
	switch {
	case f.Link != "":
		return fs.ModeSymlink | 0o777
	case mode == 0 && f.Dir:
		mode = 0o755
	case mode == 0:
		mode = 0o644
	}
	if f.Dir {
		mode |= fs.ModeDir
	}
	return mode
}
