package extension

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/extensions"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Architectures returns the architectures that Talos runs on.
func Architectures() []string { return []string{"amd64", "arm64"} }

// Extension is an extension as read from its directory.
type Extension struct {
	Manifest extensions.Manifest
	Services []Service
	// Architectures lists the architectures that it can be built for: each with a rootfs-ARCH directory, or else each that a
	// program in rootfs is built for, or else all.
	Architectures []string

	dir   string
	roots []rootFS
	// modeOf returns the mode of a file by its path in dir. It is nil if the modes on disk are the real ones.
	modeOf func(name string) fs.FileMode
}

// rootFS is one root file system of an extension, either shared or for one architecture.
type rootFS struct {
	arch  string // "" for all
	name  string // rootfs, rootfs-amd64
	files []file // sorted by path

	hasSkipped bool // the folder also has files of macOS
}

// file is an entry of a root file system.
type file struct {
	path string // /usr/local/…
	mode fs.FileMode
	link string // target, if it is a symbolic link
	size int64
	elf  *elfInfo
}

// LintOptions are the options of Lint.
type LintOptions struct {
	Talos string // version it must work on; "" uses the manifest's range
	// ForImager allows what only Talos' imager can put into an installer: firmware, and modules for a kernel of one's own.
	// It also keeps the files that macOS adds to folders.
	ForImager bool
}

// Lint reads an extension and returns all its problems. The error is non-nil only if the extension cannot be read; use
// Problems.Err for the findings.
func Lint(dir string, o LintOptions) (*Extension, Problems, error) {
	var talos targetVersions
	if o.Talos != "" {
		v, err := parseTalosVersion(o.Talos)
		if err != nil {
			return nil, nil, err
		}
		talos = targetVersions{v, true}
	}

	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil, nil, fleet.Errorf(fleet.NotFound, "extension %s: no such directory", dir).
			WithHint("create one with: talos-manager extension init NAME")
	}
	e := &Extension{dir: dir}
	problems, err := e.lint(talos, o)
	return e, problems, err
}

func (e *Extension) lint(talos targetVersions, o LintOptions) (Problems, error) {
	problems := e.readManifest(&talos)
	for _, arch := range append([]string{""}, Architectures()...) {
		found, err := e.readRoot(arch, o)
		if err != nil {
			return nil, err
		}
		problems = append(problems, found...)
	}

	if len(e.roots) == 0 {
		problems = append(problems, Problem{File: "rootfs", Text: "no such directory", Hint: "create it, and put the extension's files in it"})
	}
	e.Architectures = e.supportedArchitectures()
	if !o.ForImager {
		problems = append(problems, e.checkInstallable()...)
	}
	problems = append(problems, e.checkOverlays()...)
	problems = append(problems, e.checkPaths(talos, o)...)
	problems = append(problems, e.checkServices(talos)...)
	if problems.Err() == nil {
		problems = append(problems, e.runTalosValidation(talos)...)
	}

	return problems, nil
}

func (e *Extension) readManifest(talos *targetVersions) Problems {
	text, err := e.readYAML(ManifestFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Problems{{File: ManifestFile, Text: "no such file", Hint: "talos-manager extension init NAME creates one"}}
	}
	if err != nil {
		return Problems{{File: ManifestFile, Text: err.Error()}}
	}

	m, d := parseManifest(text)
	e.Manifest = m
	supported, err := fleet.ParseVersionRange(m.Metadata.Compatibility.Talos.Version)
	if m.Metadata.Compatibility.Talos.Version == "" || err != nil {
		return d.problems
	}

	problem := Problem{File: ManifestFile, Field: "metadata.compatibility.talos.version"}
	switch v := talos.oldest; {
	case talos.explicit && !v.Release().In(supported):
		problem.Text = fmt.Sprintf("%q excludes Talos %s", m.Metadata.Compatibility.Talos.Version, v)
		problem.Hint = fmt.Sprintf("use \">= v%d.%d.0\" if it works there", v.Major, v.Minor)
		d.problems = append(d.problems, problem)
	case !talos.explicit:
		talos.oldest = oldestMinorInRange(supported)
		if talos.oldest.IsZero() {
			problem.Warning, problem.Text = true, fmt.Sprintf("%q excludes all Talos versions from v1.6.0 to v1.14.0", m.Metadata.Compatibility.Talos.Version)
			problem.Hint = `use a range like ">= v1.9.0"`
			d.problems = append(d.problems, problem)
		}
	}

	return d.problems
}

// readYAML reads a manifest or a service file. The limit keeps an upload from filling the manager's memory.
func (e *Extension) readYAML(name string) ([]byte, error) {
	const limit = 1 << 20
	file := filepath.Join(e.dir, name)
	if info, err := os.Stat(file); err == nil && (!info.Mode().IsRegular() || info.Size() > limit) {
		return nil, errors.New("must be a file of at most 1 MiB")
	}
	return os.ReadFile(file)
}

func (e *Extension) supportedArchitectures() []string {
	var explicit, common []string
	for _, r := range e.roots {
		if r.arch != "" {
			explicit = append(explicit, r.arch)
			continue
		}
		for _, f := range r.files {
			if f.elf != nil && slices.Contains(Architectures(), f.elf.arch) && !slices.Contains(common, f.elf.arch) {
				common = append(common, f.elf.arch)
			}
		}
	}
	switch {
	case len(explicit) > 0:
		return explicit
	case len(common) > 0:
		slices.Sort(common)
		return common
	}
	return Architectures()
}

// runTalosValidation runs the same validation as Talos' imager (pkg/imager/extensions).
func (e *Extension) runTalosValidation(talos targetVersions) Problems {
	if talos.explicit && talos.oldest.Before(fleet.Version{Major: 1, Minor: 10}) {
		return nil // the library only knows the paths of newer versions
	}
	options := []extensions.ValidationOption{extensions.WithValidateContents()}
	if talos.explicit {
		options = append(options, extensions.WithValidateConstraints(), extensions.WithTalosVersion((*semver.Version)(&talos.oldest)))
	}
	var problems Problems
	for _, r := range e.roots {
		if r.hasSkipped { // the library would see them on the disk; the manager validates the upload without them
			continue
		}
		if err := extensions.New(filepath.Join(e.dir, r.name), filepath.Base(e.dir), e.Manifest).Validate(options...); err != nil {
			problems = append(problems, Problem{File: r.name, Text: "Talos rejects it: " + err.Error()})
		}
	}
	return problems
}

// filesForArch returns the shared files, overlaid with the files of arch, by path.
func (e *Extension) filesForArch(arch string) map[string]rootedFile {
	all := map[string]rootedFile{}
	for _, r := range e.roots {
		if r.arch != "" && r.arch != arch {
			continue
		}
		for _, f := range r.files {
			all[f.path] = rootedFile{f, r.name}
		}
	}
	return all
}

// rootedFile is a file and the name of the root file system that contains it.
type rootedFile struct {
	file
	root string
}

// relativePath returns the file's path in the extension's directory.
func (f rootedFile) relativePath() string { return f.root + f.path }

// isWithin reports whether path is folder or lies below it.
func isWithin(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, strings.TrimSuffix(folder, "/")+"/")
}
