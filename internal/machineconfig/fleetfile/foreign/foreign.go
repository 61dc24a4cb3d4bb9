// Package foreign converts the files of talhelper, topf, Omni and Terraform to documents of package fleetfile.
//
// It reads local files only: it runs no program and uses no network. It reports everything that it does not carry over. Secrets
// end up in the Secrets document, and the other documents refer to them.
package foreign

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// Options connect an import to its environment.
type Options struct {
	Getenv   func(name string) string
	Stdin    io.Reader // read for the path "-", which only Terraform accepts
	Endpoint string    // of the Kubernetes API, for Omni, whose templates have none
	// Decrypt opens a SOPS file, and returns any other text unchanged.
	Decrypt func(name string, text []byte) ([]byte, error)
}

// Result is the outcome of an import.
type Result struct {
	Fleet   fleetfile.Fleet     // Fleet.Secrets is in clear
	Skipped []fleetfile.Problem // what is not carried over, sorted by file and line
}

// importer collects the result of one import.
type importer struct {
	Options
	Result
	main      string          // the path of the tool's main file
	files     map[string]file // read so far, by path
	fields    map[*node]bool  // the fields of every mapping that get was called on, and whether they were read
	envValues map[string]bool // taken from the environment
	exceeded  error           // the first limit that a patch or template exceeded; it fails the import
}

// file is the text of a file, decrypted if it was sealed by SOPS.
type file struct {
	text   string
	sealed bool
}

func newImporter(o Options) *importer {
	return &importer{Options: o, files: map[string]file{}, fields: map[*node]bool{}, envValues: map[string]bool{}}
}

// finish reports the unread fields, moves patches with secrets to the Secrets document, and returns the result.
func (im *importer) finish() (Result, error) {
	if im.exceeded != nil {
		return Result{}, im.exceeded
	}
	for field, read := range im.fields {
		if !read {
			field.skip("%s: unsupported field", field.key)
		}
	}
	im.redactPatches()

	slices.SortFunc(im.Skipped, func(a, b fleetfile.Problem) int {
		return cmp.Or(cmp.Compare(a.At.File, b.At.File), cmp.Compare(a.At.Line, b.At.Line), cmp.Compare(a.Err.Error(), b.Err.Error()))
	})
	im.Skipped = slices.CompactFunc(im.Skipped, func(a, b fleetfile.Problem) bool { return a.At == b.At && a.Err.Error() == b.Err.Error() })
	return im.Result, nil
}

// withinLimits records err if it is about a limit. It reports whether the import has met no such error so far.
func (im *importer) withinLimits(at fleetfile.Position, err error) bool {
	if e := yamlnode.AsLimit(err); e != nil && im.exceeded == nil {
		im.exceeded = fleetfile.Problems{{At: at, Err: fleet.Errorf(fleet.Invalid, "%s", e.Reason).WithHint("%s", e.Hint)}}
	}
	return im.exceeded == nil
}

// skip reports something that is not carried over. The reason must not quote a value that may be secret.
func (im *importer) skip(at fleetfile.Position, format string, args ...any) {
	im.Skipped = append(im.Skipped, fleetfile.Problem{At: at, Err: fleet.Errorf(fleet.Invalid, format, args...)})
}

// errorAt returns an error that ends the import.
func errorAt(at fleetfile.Position, format string, args ...any) error {
	return fleetfile.Problems{{At: at, Err: fleet.Errorf(fleet.Invalid, format, args...)}}
}

// findMain sets the main file: path if it is a file, or else the first of names that the folder has.
func (im *importer) findMain(path string, names ...string) error {
	if path == "-" {
		return fleet.Errorf(fleet.Invalid, "this import also reads the files next to %s, so it cannot read stdin", names[0]).WithHint("specify the file or its directory")
	}
	info, err := os.Stat(path)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "%w", err)
	}
	im.main = path
	if info.IsDir() {
		found := existing(path, names...)
		if len(found) == 0 {
			return fleet.Errorf(fleet.Invalid, "the directory %s has no %s", path, strings.Join(names, " or ")).WithHint("specify the file itself")
		}
		im.main = found[0]
	}
	return nil
}

// existing returns the paths of the named files that folder has.
func existing(folder string, names ...string) (paths []string) {
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(folder, name)); err == nil {
			paths = append(paths, filepath.Join(folder, name))
		}
	}
	return paths
}

// resolve resolves a path that the main file mentions.
func (im *importer) resolve(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(im.main), path)
}

// read returns a file, and reports it if it is outside the folder of the main file.
func (im *importer) read(path string) (file, error) {
	if f, ok := im.files[path]; ok {
		return f, nil
	}
	raw, err := readText(path)
	if err != nil {
		return file{}, err
	}
	if below, _ := filepath.Rel(realPath(filepath.Dir(im.main)), realPath(path)); path != im.main && !filepath.IsLocal(below) {
		im.skip(fleetfile.Position{File: path, Line: 1}, "the import read this file, which is outside the directory of %s", filepath.Base(im.main))
	}

	plain, err := im.Decrypt(path, []byte(raw))
	if err == nil {
		im.files[path] = file{string(plain), string(plain) != raw}
	}
	return im.files[path], err
}

func realPath(path string) string {
	path, _ = filepath.Abs(path)
	target, _ := filepath.EvalSymlinks(path)
	return cmp.Or(target, path)
}

func readText(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "%w", err)
	}
	file, err := fleetfile.Decode(path, raw)
	return file.Text, err
}

// environment returns a variable of the environment. It reports the use, because it cannot tell whether the value is secret.
func (im *importer) environment(at fleetfile.Position, name string) string {
	value := im.Getenv(name)
	if value != "" {
		im.envValues[value] = true
		im.skip(at, "%s comes from the environment: check that its value is safe to show in the output", name)
	}
	return value
}

// clusterName returns the name in n as a DNS label, and reports if that changes it.
func clusterName(n *node) string {
	if name := plain(n); fleet.CheckName("cluster", name) == nil || name != n.text() { // plain reports an encrypted name
		return name
	}
	n.skip("the name %q: not a DNS label, so the cluster is named %s", n.text(), fleet.DNSLabel(n.text()))
	return fleet.DNSLabel(n.text())
}

func (im *importer) hasServer(name string) bool {
	return slices.ContainsFunc(im.Fleet.Servers, func(s fleetfile.Server) bool { return s.Name == name })
}

// describeFields returns the fields that put a server into the same group as s.
func describeFields(s fleetfile.Server) string {
	fields := "cluster: " + s.Cluster + ", role: " + s.Role
	if s.Config != "" {
		fields += ", config: " + s.Config
	}
	if s.Schematic != "" {
		fields += ", schematic: " + s.Schematic
	}
	return fields
}

// addSchematic returns the name of the Schematic document with this meaning. If there is none, it adds one, named like name.
func (im *importer) addSchematic(name, text string) string {
	all := &im.Fleet.Schematics
	for _, s := range *all {
		if fleetfile.SameYAML(s.YAML, fleetfile.YAML(text)) {
			return s.Name
		}
	}
	name = uniqueName(name, func(name string) bool {
		return slices.ContainsFunc(*all, func(s fleetfile.Schematic) bool { return s.Name == name })
	})
	*all = append(*all, fleetfile.Schematic{Header: fleetfile.Header{Name: name}, YAML: fleetfile.YAML(text)})
	return name
}

// uniqueName returns text as a DNS label, with a number if that is taken.
func uniqueName(text string, taken func(string) bool) string {
	name := fleet.DNSLabel(text)
	for n := 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", fleet.DNSLabel(text), n)
	}
	return name
}

// stem returns the name of a file without folder and extensions.
func stem(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	return name
}
