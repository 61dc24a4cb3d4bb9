package cli

import (
	"cmp"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/sops"
)

// maxFleetFiles allows a file for each of 10,000 servers, and as many others.
const maxFleetFiles = 20_000

// readFleetFiles returns the decoded and decrypted text of files, folders and stdin ("-").
func (p *program) readFleetFiles(paths []string) ([]client.File, error) {
	paths = lists.Map(paths, inputPath)
	var stdin io.Reader
	for _, path := range paths {
		if path != stdinName {
			continue
		}
		in, err := p.openInput(path)
		if err != nil {
			return nil, err
		}
		stdin = in
	}
	files, err := term.ReadInterruptibly(p.interrupted, func() ([]client.File, error) { return collectFiles(stdin, paths...) })
	if err != nil {
		return nil, err
	}

	keys := sync.OnceValues(sopsKeys)
	for i, f := range files {
		text, err := sops.Decrypt(f.Name, []byte(f.Text), keys)
		if err != nil {
			return nil, err
		}
		files[i].Text = string(text)
	}
	return files, nil
}

func sopsKeys() ([]age.Identity, error) { return sops.Keys(os.Getenv) }

// collectFiles reads and decodes files. It refuses what it cannot read, because a skipped file would look like removed documents.
func collectFiles(stdin io.Reader, paths ...string) ([]client.File, error) {
	c := &fileCollector{seen: map[string]bool{}}
	for _, path := range paths {
		if err := c.addArgument(stdin, path); err != nil {
			return nil, err
		}
	}
	return c.files, nil
}

type fileCollector struct {
	files []client.File
	size  int
	seen  map[string]bool // files and folders by real path; true if it is or contains a YAML file
}

func (c *fileCollector) addArgument(stdin io.Reader, path string) error {
	if path == "-" {
		return c.add("stdin", stdin, true)
	}

	info, err := os.Stat(path)
	if err != nil {
		return wrapReadError(err)
	}
	switch {
	case info.Mode().IsRegular() || info.Mode()&fs.ModeNamedPipe != 0: // <(COMMAND) is a pipe
		return c.addFile(path, !info.Mode().IsRegular())
	case !info.IsDir():
		return notAFileError(path)
	}

	found, err := c.addFolder(path, realPath(path))
	if err == nil && !found {
		return fleet.Errorf(fleet.Invalid, "directory %s has no *.yaml, *.yml or *.json files", path).WithHint("specify the directory with your configuration files")
	}
	return err
}

// addFolder adds the YAML files below dir, and reports whether there are any. Links must stay within root.
func (c *fileCollector) addFolder(dir, root string) (found bool, err error) {
	real := realPath(dir)
	if found, ok := c.seen[real]; ok {
		return found, nil
	}
	c.seen[real] = false
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, wrapReadError(err)
	}

	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		has, err := c.addEntry(filepath.Join(dir, e.Name()), root)
		if err != nil {
			return false, err
		}
		found = found || has
	}
	c.seen[real] = found
	return found, nil
}

func (c *fileCollector) addEntry(path, root string) (found bool, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, fleet.Errorf(fleet.Invalid, "%w", err).WithHint("if it is a broken or circular symbolic link, remove it")
	}
	if !info.IsDir() && !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) {
		return false, nil
	}
	if rel, err := filepath.Rel(root, realPath(path)); err != nil || !filepath.IsLocal(rel) {
		return false, fleet.Errorf(fleet.Invalid, "%s is a symbolic link that points outside the directory", path).
			WithHint("remove the link, and pass its target with another -f if you need it")
	}

	switch {
	case info.IsDir():
		return c.addFolder(path, root)
	case !info.Mode().IsRegular():
		return false, notAFileError(path)
	}
	err = c.addFile(path, false)
	return c.seen[realPath(path)], err
}

func (c *fileCollector) addFile(path string, isPipe bool) error {
	real, before := realPath(path), len(c.files)
	if _, ok := c.seen[real]; ok {
		return nil
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe without a writer would block
	if err != nil {
		return wrapReadError(err)
	}
	defer f.Close()

	err = c.add(path, f, isPipe)
	c.seen[real] = len(c.files) > before
	return err
}

// add reads one file, and keeps it unless it is a JSON schema.
func (c *fileCollector) add(name string, r io.Reader, isPipe bool) error {
	raw, err := io.ReadAll(io.LimitReader(r, int64(client.MaxFleetBytes-c.size+1)))
	c.size += len(raw)
	switch {
	case err != nil:
		return wrapReadError(err)
	case isPipe && len(raw) == 0:
		return fleet.Errorf(fleet.Invalid, "%s is empty", name).WithHint("check the command that writes to it")
	case c.size > client.MaxFleetBytes || len(c.files) == maxFleetFiles:
		return fleet.Errorf(fleet.Invalid, "%s: the limit is %d MiB in %d files", name, client.MaxFleetBytes>>20, maxFleetFiles).
			WithHint("specify a directory that contains only configuration files")
	}

	file, err := fleetfile.Decode(name, raw)
	if err == nil && !isJSONSchema(file.Text) {
		c.files = append(c.files, file)
	}
	return err
}

// isJSONSchema also recognizes the schema of another release.
func isJSONSchema(text string) bool {
	var top struct {
		Schema string `json:"$schema"`
	}
	return json.Unmarshal([]byte(text), &top) == nil && strings.Contains(top.Schema, "//json-schema.org/")
}

// realPath returns the absolute path without symbolic links, or path itself if there is none.
func realPath(path string) string {
	real, _ := filepath.EvalSymlinks(path)
	if real != "" && !filepath.IsAbs(real) {
		dir, _ := os.Getwd()
		dir, _ = filepath.EvalSymlinks(dir)
		real = filepath.Join(dir, real)
	}
	return cmp.Or(real, path)
}

func notAFileError(path string) error {
	return fleet.Errorf(fleet.Invalid, "%s is a pipe, socket or device, not a file", path).WithHint("specify files or directories; -f - reads stdin")
}

func wrapReadError(err error) error {
	return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("specify a readable file or directory")
}
