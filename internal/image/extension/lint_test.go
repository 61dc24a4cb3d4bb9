package extension

import (
	"debug/elf"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheExtensionOfTheReferenceIsFine(t *testing.T) {
	e, problems := mustLint(t, writeExtension(t, helloWorldFiles(t)), LintOptions{})
	if len(problems) > 0 {
		t.Error(problems)
	}
	if len(e.Services) != 1 || e.Services[0].ID() != "ext-hello-world" || !slices.Equal(e.Architectures, []string{"amd64"}) {
		t.Errorf("services %v for %v", e.Services, e.Architectures)
	}
}

func TestEachFaultOfAnExtensionIsReported(t *testing.T) {
	fine := helloWorldFiles(t)
	change := func(name, old, text string) map[string]string {
		if !strings.Contains(fine[name], old) {
			t.Fatalf("%s has no %q", name, old)
		}
		return withFile(fine, name, strings.Replace(fine[name], old, text, 1))
	}
	for _, c := range []struct {
		why   string
		files map[string]string
		talos string
		want  string // starts with "warning: " for a warning
		hint  string
	}{
		{"no manifest", withFile(fine, "manifest.yaml", ""), "", "manifest.yaml: no such file", "extension init"},
		{"no rootfs", map[string]string{"manifest.yaml": manifest}, "", "rootfs: no such directory", "create it"},
		{"another version of the manifest", change("manifest.yaml", "v1alpha1", "v1"), "", `manifest.yaml, line 1: version: "v1" is not one of v1alpha1`, "v1alpha1"},
		{"no name", change("manifest.yaml", "  name: hello-world\n", ""), "", "manifest.yaml, line 3: metadata.name: missing required field", "name: NAME"},
		{"a name that no image can have", change("manifest.yaml", "name: hello-world", "name: Hello"), "", `manifest.yaml, line 3: metadata.name: "Hello" is not a valid image name`, "a-z"},
		{"a version that no tag can be", change("manifest.yaml", "version: v1.0.0", "version: 1.0.0+1"), "", `manifest.yaml, line 4: metadata.version: "1.0.0+1" is not a valid image tag`, "v1.0.0"},
		{"a misspelt field", change("manifest.yaml", "author:", "autor:"), "", "manifest.yaml, line 5: metadata.autor: unknown field", "use author"},
		{"no author", change("manifest.yaml", "  author: Me\n", ""), "", "warning: manifest.yaml, line 3: metadata.author: missing;", "author: …"},
		{"no range of versions", change("manifest.yaml", ">= v1.6.0", "1.6 or newer"), "", `manifest.yaml, line 9: metadata.compatibility.talos.version: "1.6 or newer" is not a version range`, ">= v1.9.0"},
		{"a range without the version", change("manifest.yaml", ">= v1.6.0", ">= v1.12.0"), "v1.11.3", `manifest.yaml: metadata.compatibility.talos.version: ">= v1.12.0" excludes Talos v1.11.3`, ">= v1.11.0"},
		{"a range of the future", change("manifest.yaml", ">= v1.6.0", ">= v2.0.0"), "", `warning: manifest.yaml: metadata.compatibility.talos.version: ">= v2.0.0" excludes all Talos`, ">= v1.9.0"},

		{"a file where none may be", withFile(fine, "rootfs/etc/passwd", "root"), "", "rootfs/etc/passwd: extensions cannot have files at this path", "under /usr/local"},
		{"a path of old", withFile(fine, "rootfs/usr/etc/udev/rules.d/a", "x"), "", "rootfs/usr/etc/udev/rules.d/a: extensions cannot have files at this path", "since Talos v1.9.0 the path is /usr/lib/udev/rules.d/a"},
		{"a path of new", withFile(fine, "rootfs/usr/bin/ldconfig", "x"), "v1.9.6", "rootfs/usr/bin/ldconfig: extensions cannot have files at this path", "before Talos v1.10.0 the path is /sbin/ldconfig"},
		{"a kernel module", withFile(fine, "rootfs/usr/lib/modules/6.18.1-talos/extras/a.ko", "x"), "", "rootfs/usr/lib/modules: Talos loads only kernel modules that were signed", "official extension"},
		{"a kernel module of old", withFile(fine, "rootfs/lib/modules/6.1.1-talos/a.ko", "x"), "v1.9.6", "rootfs/lib/modules: Talos loads only kernel modules that were signed", "official extension"},
		{"firmware", withFile(fine, "rootfs-amd64/usr/lib/firmware/a.bin", "x"), "", "rootfs-amd64/usr/lib/firmware: the kernel reads firmware before", "official extension"},
		{"microcode", withFile(fine, "rootfs/usr/lib/firmware/amd-ucode/microcode_amd.bin", "x"), "", "rootfs/usr/lib/firmware/amd-ucode: CPU microcode", "siderolabs/amd-ucode"},
		{"the name of the factory's extension", change("manifest.yaml", "name: hello-world", "name: schematic"), "", "manifest.yaml: metadata.name: the name \"schematic\" is reserved", "another name"},
		{"a huge manifest", withFile(fine, "manifest.yaml", manifest+strings.Repeat("#", 1<<20)), "", "manifest.yaml: must be a file of at most 1 MiB", ""},
		{"a file in place of a folder", withFile(fine, "rootfs-amd64/usr/local/lib", "x"), "", "rootfs-amd64/usr/local/lib: cannot replace the directory rootfs/usr/local/lib", "remove one"},
		{"a whiteout", withFile(fine, containerRootDir+".wh.hello", "x"), "", containerRootDir + ".wh.hello: in an image, this name is a whiteout that deletes files", "rename"},
		{"a link that leads out", withFile(fine, containerRootDir+"out -> ../../../../../../../etc/passwd", "-"), "", containerRootDir + "out: the symbolic link to ../../../../../../../etc/passwd points outside", "use an absolute target"},
		{"a link that leads out on the way", withFile(fine, "rootfs/usr/local/a -> ../../../x/../usr", "-"), "", "rootfs/usr/local/a: the symbolic link to", "use an absolute target"},

		{"a file of another kind", withFile(fine, "rootfs/usr/local/etc/containers/other.yml", "name: other"), "", "warning: rootfs/usr/local/etc/containers/other.yml: Talos reads only files that end in .yaml", "other.yaml"},
		{"a service file that is somewhere else", withFile(withFile(fine, serviceFile, ""), strings.TrimSuffix(serviceFile, ".yaml")+".yaml -> /etc/passwd", "-"), "", serviceFile + ": the symbolic link points to /etc/passwd, which is not in the extension", "replace the link"},
		{"the same service twice", withFile(fine, "rootfs/usr/local/etc/containers/x.yaml", fine[serviceFile]), "", "rootfs/usr/local/etc/containers/x.yaml: name: rootfs/usr/local/etc/containers/hello-world.yaml is also named \"hello-world\"", "rename"},
		{"no container", change(serviceFile, "name: hello-world", "name: hello"), "", serviceFile + ": name: missing directory /usr/local/lib/containers/hello", "rootfs/usr/local/lib/containers/hello"},
		{"no program", withFile(fine, containerRootDir+"hello", ""), "", serviceFile + ": container.entrypoint: /hello not found in the container's root file system", "put the binary at " + containerRootDir + "hello"},
		{"a folder as program", withFile(withFile(fine, containerRootDir+"hello", ""), containerRootDir+"hello/x", "x"), "", containerRootDir + "hello: the service's entrypoint is a directory", ""},
		{"a program that nobody may run", withFile(fine, containerRootDir+"hello", "x"), "", containerRootDir + "hello: the service's entrypoint is not executable", "chmod +x"},
		{"a program without a path", change(serviceFile, "./hello", "hello"), "", "warning: " + serviceFile + `: container.entrypoint: "hello" is looked up in PATH`, "use ./hello"},
		{"a program that needs a loader", withFile(fine, containerRootDir+"hello", fakeELF(t, elf.EM_X86_64, "/lib64/ld-linux-x86-64.so.2")), "", containerRootDir + "hello: requires /lib64/ld-linux-x86-64.so.2", "statically"},
		{"a script that needs a shell", withFile(fine, containerRootDir+"hello", "#!/bin/sh -e\n"), "", containerRootDir + "hello: requires /bin/sh", "mount it"},
		{"a program for other machines", withFile(fine, containerRootDir+"hello", fakeELF(t, elf.EM_RISCV, "")), "", containerRootDir + "hello: the binary is built for riscv, not amd64", "rootfs-arm64"},
		{"a program for one architecture as that of both", withFile(withFile(fine, "rootfs-amd64/usr/local/share/a", "x"), "rootfs-arm64/usr/local/share/a", "x"), "", containerRootDir + "hello: the binary is built for amd64, not arm64", "rootfs-arm64"},

		{"too new for the version", withFile(fine, serviceFile, strings.Replace(fine[serviceFile], "depends:", "depends:\n  - configuration: true", 1)), "v1.6.8", serviceFile + ", line 8: depends[0].configuration: Talos v1.6.8 does not support it", ">= v1.7.0"},
		{"too new for the manifest", withFile(fine, serviceFile, strings.Replace(fine[serviceFile], "depends:", "depends:\n  - configuration: true", 1)), "", "warning: " + serviceFile + ", line 8: depends[0].configuration: Talos v1.6.0, which the manifest allows, does not support it", ">= v1.7.0"},
		{"ignored by the version", withFile(fine, serviceFile, fine[serviceFile]+"logToConsole: true\n"), "v1.8.0", "warning: " + serviceFile + ", line 11: logToConsole: Talos v1.8.0 does not support it", ""},
	} {
		t.Run(c.why, func(t *testing.T) {
			_, problems := mustLint(t, writeExtension(t, c.files), LintOptions{Talos: c.talos})
			want, warning := strings.CutPrefix(c.want, "warning: ")
			if (problems.Err() == nil) != warning {
				t.Errorf("errors: %v", problems.Err())
			}
			for _, p := range problems {
				if p.Warning == warning && strings.HasPrefix(p.Error(), want) {
					if !strings.Contains(p.Hint, c.hint) {
						t.Errorf("the hint is %q, want %q", p.Hint, c.hint)
					}
					return
				}
			}
			t.Errorf("got %v, want %s", problems, c.want)
		})
	}
}

func TestFilesFromOutsideTheContainerAreNotReportedMissing(t *testing.T) {
	fine := helloWorldFiles(t)
	mount := func(path string) string {
		return strings.Replace(fine[serviceFile], "  args:", "  mounts:\n    - {source: "+path+", destination: "+path+", type: bind, options: [bind, ro]}\n  args:", 1)
	}
	for _, c := range []struct {
		why   string
		files map[string]string
	}{
		{"a loader of the host", withFile(withFile(fine, serviceFile, mount("/lib64")), containerRootDir+"hello", fakeELF(t, elf.EM_X86_64, "/lib64/ld.so"))},
		{"a program of the host", withFile(withFile(fine, serviceFile, strings.Replace(mount("/usr/local/bin"), "./hello", "/usr/local/bin/hello", 1)), containerRootDir+"hello", "")},
		{"a loader of its own", withFile(withFile(fine, containerRootDir+"hello", fakeELF(t, elf.EM_X86_64, "/lib64/ld.so")), containerRootDir+"lib64/ld.so", "x")},
		{"a loader behind links", withFile(withFile(withFile(fine, containerRootDir+"hello", fakeELF(t, elf.EM_X86_64, "/lib64/ld.so")), containerRootDir+"lib64 -> /usr/lib", "-"), containerRootDir+"usr/lib/ld.so", "x")},
		{"a program behind a link", withFile(withFile(withFile(fine, containerRootDir+"hello", ""), containerRootDir+"hello -> bin/../bin/real", "-"), containerRootDir+"bin/real", fakeELF(t, elf.EM_X86_64, ""))},
		{"a script with its shell", withFile(withFile(fine, containerRootDir+"hello", "#!/bin/sh\n"), containerRootDir+"bin/sh", fakeELF(t, elf.EM_X86_64, ""))},
	} {
		if _, problems := mustLint(t, writeExtension(t, c.files), LintOptions{}); len(problems) > 0 {
			t.Errorf("%s: %v", c.why, problems)
		}
	}

	linked := withFile(withFile(withFile(fine, serviceFile, ""), strings.TrimSuffix(serviceFile, ".yaml")+".yaml -> ../../share/s.yaml", "-"), "rootfs/usr/local/share/s.yaml", fine[serviceFile])
	if e, problems := mustLint(t, writeExtension(t, linked), LintOptions{}); len(problems) > 0 || len(e.Services) != 1 {
		t.Errorf("a service file behind a link: %v", problems)
	}
	loop := withFile(withFile(fine, containerRootDir+"hello", ""), containerRootDir+"hello -> hello", "-")
	if _, problems := mustLint(t, writeExtension(t, loop), LintOptions{}); problems.Err() == nil {
		t.Error("a link to itself is a program")
	}
}

func TestSpecialFilesAreRefused(t *testing.T) {
	dir := writeExtension(t, helloWorldFiles(t))
	if err := syscall.Mkfifo(filepath.Join(dir, containerRootDir, "pipe"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, containerRootDir, "config.ini"), 0o666); err != nil {
		t.Fatal(err)
	}
	_, problems := mustLint(t, dir, LintOptions{})
	if text := problems.Err().Error(); !strings.Contains(text, containerRootDir+"pipe: it is a named pipe") || !strings.Contains(text, containerRootDir+"config.ini: world-writable (mode 0666)") {
		t.Error(text)
	}
}

func TestAnExtensionNeedsNoService(t *testing.T) {
	e, problems := mustLint(t, writeExtension(t, map[string]string{"manifest.yaml": manifest, "rootfs/usr/lib/firmware/a.bin": "x"}), LintOptions{Talos: "1.14.1", ForImager: true})
	if len(problems) > 0 || len(e.Services) > 0 || !slices.Equal(e.Architectures, []string{"amd64", "arm64"}) {
		t.Error(e, problems)
	}
	if _, problems := mustLint(t, writeExtension(t, map[string]string{"manifest.yaml": manifest, "rootfs/lib/firmware/a.bin": "x"}), LintOptions{Talos: "v1.9.6", ForImager: true}); len(problems) > 0 {
		t.Errorf("as old Talos has it: %v", problems)
	}
}

func TestImagesKeepTheFilesOfMacOS(t *testing.T) {
	e, _ := mustLint(t, writeExtension(t, withFile(helloWorldFiles(t), "rootfs/usr/local/.DS_Store", "x")), LintOptions{ForImager: true})
	if _, ok := e.filesForArch("amd64")["/usr/local/.DS_Store"]; !ok {
		t.Error("the file is left out, so the same folder gives another image than before")
	}
}

func TestLintFailsWithoutAnExtensionDirectory(t *testing.T) {
	if _, _, err := Lint(filepath.Join(t.TempDir(), "none"), LintOptions{}); fleet.KindOf(err) != fleet.NotFound || fleet.HintOf(err) == "" {
		t.Error(err)
	}
	if _, _, err := Lint(t.TempDir(), LintOptions{Talos: "latest"}); fleet.KindOf(err) != fleet.Invalid {
		t.Error(err)
	}
}
