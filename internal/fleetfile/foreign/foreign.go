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
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleetfile"
)

// Options connect an import to its environment.
type Options struct {
	Getenv func(name string) string
	Stdin  io.Reader // read for the path "-", which only Terraform accepts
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
	fields map[*node]bool // the fields of every mapping that was looked into, and whether they were read
}

func newImporter(o Options) *importer {
	return &importer{Options: o, fields: map[*node]bool{}}
}

// finish reports the fields that nobody read, moves patches with secrets to the Secrets document, and returns the result.
func (im *importer) finish() Result {
	for field, read := range im.fields {
		if !read {
			field.skip("%s: the import does not know this field", field.key)
		}
	}
	im.redactPatches()

	slices.SortFunc(im.Skipped, func(a, b fleetfile.Problem) int {
		return cmp.Or(cmp.Compare(a.At.File, b.At.File), cmp.Compare(a.At.Line, b.At.Line), cmp.Compare(a.Err.Error(), b.Err.Error()))
	})
	im.Skipped = slices.CompactFunc(im.Skipped, func(a, b fleetfile.Problem) bool { return a.At == b.At && a.Err.Error() == b.Err.Error() })
	return im.Result
}

// skip reports something that is not carried over. The reason must not quote a value that may be secret.
func (im *importer) skip(at fleetfile.Position, format string, args ...any) {
	im.Skipped = append(im.Skipped, fleetfile.Problem{At: at, Err: fleet.Errorf(fleet.Invalid, format, args...)})
}

// errorAt returns an error that ends the import.
func errorAt(at fleetfile.Position, format string, args ...any) error {
	return fleetfile.Problems{{At: at, Err: fleet.Errorf(fleet.Invalid, format, args...)}}
}

// mainFile returns path if it is a file, or else the first of names that the folder has.
func mainFile(path string, names ...string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "%w", err)
	}
	if !info.IsDir() {
		return path, nil
	}
	if found := existing(path, names...); len(found) > 0 {
		return found[0], nil
	}
	return "", fleet.Errorf(fleet.Invalid, "the folder %s has no %s", path, strings.Join(names, " or ")).WithHint("name the file itself")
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

// beside resolves a path that file mentions.
func beside(file, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(file), path)
}

// read returns a file as UTF-8, decrypted if it was sealed by SOPS.
func (im *importer) read(path string) (text string, sealed bool, err error) {
	raw, err := readText(path)
	if err != nil {
		return "", false, err
	}
	plain, err := im.Decrypt(path, []byte(raw))
	return string(plain), string(plain) != raw, err
}

func readText(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "%w", err)
	}
	file, err := fleetfile.Decode(path, raw)
	return file.Text, err
}

// escape keeps the renderer from taking a ${ in text for a variable.
func escape(text string) string { return strings.ReplaceAll(text, "${", "$${") }

// addPatch appends a patch under a name that is unique in the layer, and returns it. Foreign text must be escaped already.
func addPatch(layer *fleetfile.Layer, name, text string) *fleetfile.Patch {
	name = uniqueName(name, func(name string) bool {
		return slices.ContainsFunc(layer.Patches, func(p fleetfile.Patch) bool { return p.Name == name })
	})
	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	layer.Patches = append(layer.Patches, fleetfile.Patch{Name: name, Patch: fleetfile.YAML(text)})
	return &layer.Patches[len(layer.Patches)-1]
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
	name := label(text)
	for n := 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", label(text), n)
	}
	return name
}

var notInLabel = regexp.MustCompile(`[^a-z0-9]+`)

// label returns text as a DNS label that has room for a number.
func label(text string) string {
	name := strings.Trim(notInLabel.ReplaceAllString(strings.ToLower(text), "-"), "-")
	return cmp.Or(strings.TrimRight(name[:min(len(name), 58)], "-"), "unnamed")
}

// stem returns the name of a file without folder and extensions.
func stem(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	return name
}
