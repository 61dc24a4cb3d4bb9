package extension

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"
)

// checkPaths reports files outside the paths that Talos allows. Like Talos, it only compares prefixes.
func (e *Extension) checkPaths(talos targetVersions, o LintOptions) Problems {
	allowed := talos.allowedPaths()
	var problems Problems
	for _, r := range e.roots {
		for _, f := range r.files {
			if f.mode.IsDir() || slices.ContainsFunc(allowed, func(p string) bool { return strings.HasPrefix(f.path, p) }) {
				continue
			}
			if _, reported := findKernelFolder(f.path); reported && !o.ForImager {
				continue
			}
			p := Problem{File: r.name + f.path, Text: "an extension may not have a file here", Hint: "put it below /usr/local"}
			for _, m := range pathChanges() {
				switch {
				case m.oldPath != "" && isWithin(f.path, m.oldPath):
					p.Hint = "since Talos v" + m.since + " it is " + m.path + strings.TrimPrefix(f.path, m.oldPath)
				case isWithin(f.path, m.path) && m.oldPath != "":
					p.Hint = "before Talos v" + m.since + " it is " + m.oldPath + strings.TrimPrefix(f.path, m.path)
				}
			}
			problems = append(problems, p)
		}
	}
	return problems
}

// checkOverlays reports files and links of an architecture that take the place of a folder in rootfs.
func (e *Extension) checkOverlays() Problems {
	var problems Problems
	shared := e.filesForArch("")
	for _, r := range e.roots {
		for _, f := range r.files {
			if below, ok := shared[f.path]; ok && below.mode.IsDir() && !f.mode.IsDir() {
				problems = append(problems, Problem{File: r.name + f.path, Text: "it cannot replace the folder " + below.relativePath(), Hint: "remove one of them"})
			}
		}
	}
	return problems
}

// checkServices checks the service files and their containers for every architecture. A problem that several architectures share
// is reported once.
func (e *Extension) checkServices(talos targetVersions) Problems {
	var problems Problems
	seen := map[string]bool{}
	for _, arch := range e.Architectures {
		for _, p := range e.checkServicesForArch(arch, talos) {
			if !seen[p.Error()] {
				seen[p.Error()] = true
				problems = append(problems, p)
			}
		}
	}
	return problems
}

func (e *Extension) checkServicesForArch(arch string, talos targetVersions) Problems {
	tree := e.filesForArch(arch)
	var problems Problems
	names := map[string]string{}
	for _, filePath := range slices.Sorted(maps.Keys(tree)) {
		f := tree[filePath]
		if path.Dir(filePath) != ServiceFileDir || f.mode.IsDir() {
			continue
		}
		if path.Ext(filePath) != ".yaml" {
			problems = append(problems, Problem{Warning: true, File: f.relativePath(), Text: "Talos looks only at files that end in .yaml", Hint: "call it " + strings.TrimSuffix(path.Base(filePath), path.Ext(filePath)) + ".yaml"})
			continue
		}
		resolved, resolvedPath := resolvePath(tree, "/", filePath) // resolve links as on Talos, not on this machine
		if resolved == nil || !resolved.mode.IsRegular() {
			problems = append(problems, Problem{File: f.relativePath(), Text: "the symbolic link leads to " + resolvedPath + ", where the extension has no file", Hint: "put the file itself here"})
			continue
		}
		text, err := e.readYAML(resolved.relativePath())
		if err != nil {
			problems = append(problems, Problem{File: f.relativePath(), Text: err.Error()})
			continue
		}
		s, found := parseService(f.relativePath(), text, talos)
		problems = append(problems, found...)
		if other := names[s.Name]; other != "" && s.Name != "" {
			problems = append(problems, Problem{File: f.relativePath(), Field: "name", Text: fmt.Sprintf("%s is called %q too, and Talos takes only the first", other, s.Name), Hint: "give one of them another name"})
		}
		names[s.Name] = f.relativePath()
		if !slices.ContainsFunc(e.Services, func(existing Service) bool { return existing.File == s.File }) {
			e.Services = append(e.Services, s)
		}
		if s.Name != "" && s.Container.Entrypoint != "" {
			problems = append(problems, e.checkProgram(s, tree, arch)...)
		}
	}

	return problems
}

// checkProgram checks that a service's entrypoint exists and can run.
func (e *Extension) checkProgram(s Service, tree map[string]rootedFile, arch string) Problems {
	containerRoot := path.Join(ContainerDir, s.Name)
	if s.RunnerMode == services.RunnerModeHost {
		containerRoot = "/"
	} else if f, ok := tree[containerRoot]; !ok || !f.mode.IsDir() {
		p := Problem{File: s.File, Field: "name", Text: "there is no folder " + containerRoot, Hint: fmt.Sprintf("the container's root file system goes into rootfs%s", containerRoot)}
		return Problems{p}
	}

	program := s.Container.Entrypoint
	if !strings.Contains(program, "/") {
		return Problems{{Warning: true, File: s.File, Field: "container.entrypoint", Text: fmt.Sprintf("%q is looked for in PATH, which the container has not unless its environment sets it", program), Hint: "write ./" + program}}
	}
	entrypoint := path.Join("/", program)
	f, resolvedPath := resolvePath(tree, containerRoot, entrypoint)
	switch {
	case isMounted(s, resolvedPath):
		return nil // the host provides it
	case f == nil && (containerRoot != "/" || isWithin(resolvedPath, "/usr/local")):
		return Problems{{File: s.File, Field: "container.entrypoint", Text: fmt.Sprintf("there is no %s in the %s", resolvedPath, describeSearchRoot(s, arch, e)), Hint: "put the program at rootfs" + path.Join(containerRoot, resolvedPath)}}
	case f == nil:
		return nil
	case f.mode.IsDir():
		return Problems{{File: f.relativePath(), Text: "the service should run it, but it is a folder"}}
	case f.mode.Perm()&0o111 == 0:
		return Problems{{File: f.relativePath(), Text: "the service should run it, but it is not executable", Hint: "chmod +x " + f.relativePath()}}
	}

	return e.checkRunnable(s, tree, containerRoot, *f, arch)
}

// describeSearchRoot names the file system that must contain the service's program, for messages.
func describeSearchRoot(s Service, arch string, e *Extension) string {
	text := "container's root file system"
	if s.RunnerMode == services.RunnerModeHost {
		text = "extension"
	}
	if len(e.roots) > 1 {
		text += " for " + arch
	}
	return text
}

// checkRunnable checks that a program is built for arch and that its loader or interpreter exists.
func (e *Extension) checkRunnable(s Service, tree map[string]rootedFile, containerRoot string, f rootedFile, arch string) Problems {
	interpreter := ""
	switch {
	case f.elf != nil && f.elf.arch != arch:
		return Problems{{File: f.relativePath(), Text: fmt.Sprintf("it is a program for %s, not for %s", f.elf.arch, arch), Hint: "put the program of each architecture into rootfs-amd64 and rootfs-arm64"}}
	case f.elf != nil:
		interpreter = f.elf.loader
	default:
		script, err := readShebang(filepath.Join(e.dir, f.relativePath()))
		if err != nil {
			return Problems{{File: f.relativePath(), Text: err.Error()}}
		}
		if interpreter = script; interpreter == "" {
			return Problems{{File: f.relativePath(), Text: "it is neither a program for Linux nor a script that begins with #!, so it cannot be run"}}
		}
	}
	if interpreter == "" || s.RunnerMode == services.RunnerModeHost {
		return nil
	}
	if found, resolvedPath := resolvePath(tree, containerRoot, interpreter); found != nil || isMounted(s, resolvedPath) {
		return nil
	}
	return Problems{{File: f.relativePath(), Text: fmt.Sprintf("it needs %s, which is not in the container's root file system", interpreter), Hint: "link it statically, put what it needs there, or mount it from the host"}}
}

// resolvePath looks up a path inside a container, following symbolic links relative to the container's root as the kernel does.
// It returns the resolved path even if no file exists there.
func resolvePath(tree map[string]rootedFile, containerRoot, name string) (*rootedFile, string) {
	resolved, rest := "/", strings.Split(strings.Trim(path.Clean(name), "/"), "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(resolved, rest[0])
		f, ok := tree[path.Join(containerRoot, next)]
		if !ok {
			return nil, path.Join(next, path.Join(rest[1:]...))
		}
		rest = rest[1:]
		if f.link == "" {
			resolved = next
			continue
		}
		if links++; links > 40 {
			return nil, next
		}
		target := f.link
		if !path.IsAbs(target) {
			target = path.Join(resolved, target)
		}
		resolved, rest = "/", append(strings.Split(strings.Trim(path.Clean(target), "/"), "/"), rest...)
	}
	f := tree[path.Join(containerRoot, resolved)]

	return &f, resolved
}

// isMounted reports whether a path in the container comes from a mount.
func isMounted(s Service, containerPath string) bool {
	return slices.ContainsFunc(s.Container.Mounts, func(m specs.Mount) bool { return m.Destination != "" && isWithin(containerPath, m.Destination) })
}
