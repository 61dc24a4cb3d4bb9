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
			p := Problem{File: r.name + f.path, Text: "extensions cannot have files at this path", Hint: "move it under /usr/local"}
			for _, m := range pathChanges() {
				switch {
				case m.oldPath != "" && isWithin(f.path, m.oldPath):
					p.Hint = "since Talos v" + m.since + " the path is " + m.path + strings.TrimPrefix(f.path, m.oldPath)
				case isWithin(f.path, m.path) && m.oldPath != "":
					p.Hint = "before Talos v" + m.since + " the path is " + m.oldPath + strings.TrimPrefix(f.path, m.path)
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
				problems = append(problems, Problem{File: r.name + f.path, Text: "cannot replace the directory " + below.relativePath(), Hint: "remove one of them"})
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
			problems = append(problems, Problem{Warning: true, File: f.relativePath(), Text: "Talos reads only files that end in .yaml", Hint: "rename it to " + strings.TrimSuffix(path.Base(filePath), path.Ext(filePath)) + ".yaml"})
			continue
		}
		resolved, resolvedPath := resolvePath(tree, "/", filePath) // resolve links as on Talos, not on this machine
		if resolved == nil || !resolved.mode.IsRegular() {
			problems = append(problems, Problem{File: f.relativePath(), Text: "the symbolic link points to " + resolvedPath + ", which is not in the extension", Hint: "replace the link with the file"})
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
			problems = append(problems, Problem{File: f.relativePath(), Field: "name", Text: fmt.Sprintf("%s is also named %q, and Talos uses only the first", other, s.Name), Hint: "rename one of them"})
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
		p := Problem{File: s.File, Field: "name", Text: "missing directory " + containerRoot, Hint: fmt.Sprintf("the container's root file system goes into rootfs%s", containerRoot)}
		return Problems{p}
	}

	program := s.Container.Entrypoint
	if !strings.Contains(program, "/") {
		return Problems{{Warning: true, File: s.File, Field: "container.entrypoint", Text: fmt.Sprintf("%q is looked up in PATH, which is unset unless the container's environment sets it", program), Hint: "use ./" + program}}
	}
	entrypoint := path.Join("/", program)
	f, resolvedPath := resolvePath(tree, containerRoot, entrypoint)
	switch {
	case isMounted(s, resolvedPath):
		return nil // the host provides it
	case f == nil && (containerRoot != "/" || isWithin(resolvedPath, "/usr/local")):
		return Problems{{File: s.File, Field: "container.entrypoint", Text: fmt.Sprintf("%s not found in the %s", resolvedPath, describeSearchRoot(s, arch, e)), Hint: "put the binary at rootfs" + path.Join(containerRoot, resolvedPath)}}
	case f == nil:
		return nil
	case f.mode.IsDir():
		return Problems{{File: f.relativePath(), Text: "the service's entrypoint is a directory"}}
	case f.mode.Perm()&0o111 == 0:
		return Problems{{File: f.relativePath(), Text: "the service's entrypoint is not executable", Hint: "chmod +x " + f.relativePath()}}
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
		return Problems{{File: f.relativePath(), Text: fmt.Sprintf("the binary is built for %s, not %s", f.elf.arch, arch), Hint: "put each architecture's binary in rootfs-amd64 or rootfs-arm64"}}
	case f.elf != nil:
		interpreter = f.elf.loader
	default:
		script, err := readShebang(filepath.Join(e.dir, f.relativePath()))
		if err != nil {
			return Problems{{File: f.relativePath(), Text: err.Error()}}
		}
		if interpreter = script; interpreter == "" {
			return Problems{{File: f.relativePath(), Text: "cannot be run: not a Linux binary or a script that begins with #!"}}
		}
	}
	if interpreter == "" || s.RunnerMode == services.RunnerModeHost {
		return nil
	}
	if found, resolvedPath := resolvePath(tree, containerRoot, interpreter); found != nil || isMounted(s, resolvedPath) {
		return nil
	}
	return Problems{{File: f.relativePath(), Text: fmt.Sprintf("requires %s, which is not in the container's root file system", interpreter), Hint: "link it statically, add the dependency, or mount it from the host"}}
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
