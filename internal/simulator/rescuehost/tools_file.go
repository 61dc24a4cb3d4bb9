package rescuehost

import (
	"fmt"
	"path"
	"strings"
)

func runMkdir(c *call) error {
	if !c.argsMatch("-p *") {
		return c.unsupported()
	}
	if err := c.host.fs.mkdirAll(c.abs(c.args[1])); err != nil {
		return failf(1, "cannot create directory ‘%s’: %s", c.args[1], strerror(err))
	}
	return nil
}

func runMktemp(c *call) error {
	if !c.argsMatch("-d") {
		return c.unsupported()
	}
	name := fmt.Sprintf("/tmp/tmp.%010d", c.host.tempDirs.Add(1))
	if err := c.host.fs.mkdirAll(name); err != nil {
		return fileError(1, name, err)
	}
	return c.printf("%s\n", name)
}

func runRmdir(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	name := c.abs(c.args[0])
	_, err := c.host.fs.readDir(name) // fails unless it is a directory
	if err == nil {
		err = c.host.fs.remove(name, false)
	}
	if err != nil {
		return failf(1, "failed to remove '%s': %s", c.args[0], strerror(err))
	}
	return nil
}

func runRm(c *call) error {
	recursive := c.argsMatch("-rf ...")
	if !recursive && !c.argsMatch("-f ...") {
		return c.unsupported()
	}
	for _, name := range c.args[1:] {
		if !recursive && c.host.fs.isDir(c.abs(name)) {
			return failf(1, "cannot remove '%s': Is a directory", name)
		}
		_ = c.host.fs.remove(c.abs(name), recursive) // -f accepts a missing file
	}
	return nil
}

// destinationPath returns the path that mv or cp gives to its source. The last argument may be a directory.
func (c *call) destinationPath() string {
	target := c.abs(c.args[1])
	if c.host.fs.isDir(target) {
		return path.Join(target, path.Base(c.args[0]))
	}
	return target
}

func runMv(c *call) error {
	if !c.argsMatch("* *") {
		return c.unsupported()
	}
	if err := c.host.fs.rename(c.abs(c.args[0]), c.destinationPath()); err != nil {
		return failf(1, "cannot move '%s' to '%s': %s", c.args[0], c.args[1], strerror(err))
	}
	return nil
}

func runCp(c *call) error {
	if !c.argsMatch("* *") {
		return c.unsupported()
	}
	data, err := c.host.fs.readFile(c.abs(c.args[0]))
	if err != nil {
		return failf(1, "cannot stat '%s': %s", c.args[0], strerror(err))
	}
	if err := c.writeFile(c.destinationPath(), data); err != nil {
		return failf(1, "error writing '%s': %s", c.args[1], strerror(err))
	}
	return nil
}

// runLs prints the names of files, and the entries of directories except the hidden ones.
func runLs(c *call) error {
	if !c.argsMatch("...") {
		return c.unsupported()
	}
	names := c.args
	if len(names) == 0 {
		names = []string{"."}
	}

	var lines []string
	for _, name := range names {
		info, err := c.host.fs.stat(c.abs(name))
		if err != nil {
			return failf(2, "cannot access '%s': %s", name, strerror(err))
		}
		if !info.IsDir() {
			lines = append(lines, name)
			continue
		}
		entries, _ := c.host.fs.readDir(c.abs(name))
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), ".") {
				lines = append(lines, e.Name())
			}
		}
	}
	return c.printLines(lines)
}

func runBasename(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	return c.printf("%s\n", path.Base(c.args[0]))
}

func runDirname(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	return c.printf("%s\n", path.Dir(c.args[0]))
}

// runDf prints the usage of the memory that all files share.
func runDf(c *call) error {
	if !c.argsMatch("-h *") {
		return c.unsupported()
	}
	files := c.host.fs
	files.mu.RLock()
	size, used := files.capacity, max(0, files.used)
	files.mu.RUnlock()
	return c.printf("Filesystem   Size   Used  Avail Use%% Mounted on\ntmpfs      %6s %6s %6s %3d%% %s\n",
		humanSize(size), humanSize(used), humanSize(size-used), used*100/max(1, size), c.args[1])
}
