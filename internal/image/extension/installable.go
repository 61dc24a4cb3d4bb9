package extension

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// maxNameLength keeps the name of the extension's file in the initramfs, ID.sqsh, within Linux' 255 bytes.
const maxNameLength = 255 - len(".") - fleet.ShortDigestLength - len(".sqsh")

const modulesFolder = "/lib/modules"

// kernelFolder is a folder that the kernel reads. Talos' imager treats its files specially, and the manager's installers do not.
type kernelFolder struct{ path, text, hint string }

// kernelFolders lists them by their names before Talos 1.10; since then they are below /usr. The first match counts.
func kernelFolders() []kernelFolder {
	const search = "add an official extension to the schematic: talos-manager schematic extensions"
	const microcode = "CPU microcode must come first in the initramfs, where the manager cannot put it"
	return []kernelFolder{
		{modulesFolder, "Talos loads only kernel modules that were signed when its kernel was built", search},
		{"/lib/firmware/intel-ucode", microcode, "add the official extension siderolabs/intel-ucode to the schematic"},
		{"/lib/firmware/amd-ucode", microcode, "add the official extension siderolabs/amd-ucode to the schematic"},
		{"/lib/firmware", "the kernel reads firmware before Talos mounts extensions, and the manager cannot install it", search},
	}
}

// checkInstallable reports what only Talos' imager can put into an installer. It names each folder once, not every file.
func (e *Extension) checkInstallable() Problems {
	var problems Problems
	name := Problem{File: ManifestFile, Field: "metadata.name", Hint: "choose another name"}
	switch n := e.Manifest.Metadata.Name; {
	case n == "schematic", n == "modules.dep":
		name.Text = fmt.Sprintf("the name %q is reserved by the Image Factory", n)
		problems = append(problems, name)
	case len(n) > maxNameLength:
		name.Text = fmt.Sprintf("longer than %d characters", maxNameLength)
		problems = append(problems, name)
	}

	for _, r := range e.roots {
		for _, f := range r.files {
			folder, ok := findKernelFolder(f.path)
			p := Problem{File: r.name + folder.path, Text: folder.text, Hint: folder.hint}
			if ok && !f.mode.IsDir() && !slices.Contains(problems, p) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// InstallProblems returns what an install would refuse, for an extension that was linted for the imager. These are warnings, except
// for kernel modules, which no official kernel loads.
func (e *Extension) InstallProblems() Problems {
	problems := e.checkInstallable()
	for i, p := range problems {
		if !strings.HasSuffix(p.File, modulesFolder) {
			problems[i].Warning, problems[i].Text = true, "extension install rejects this: "+p.Text
		}
	}
	return problems
}

// findKernelFolder returns the kernel's folder that contains a path, spelled as in the path.
func findKernelFolder(filePath string) (kernelFolder, bool) {
	for _, folder := range kernelFolders() {
		for _, prefix := range []string{"/usr", ""} {
			if isWithin(filePath, prefix+folder.path) {
				folder.path = prefix + folder.path
				return folder, true
			}
		}
	}
	return kernelFolder{}, false
}
