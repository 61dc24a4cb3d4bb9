package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
)

func TestWhichFilesAreRead(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range strings.Fields("f/a.yaml f/sub/b.yml f/c.json f/README.md f/.sops.yaml f/.git/d.yaml mount/..data/e.yaml out/x.txt pipes/a.yaml dangling/a.yaml big/a.yaml editor/x.txt") {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("{}"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	schema := []byte(`{"$schema": "http://json-schema.org/draft-07/schema#"}`)
	if err := errors.Join(
		os.WriteFile("f/schema.json", schema, 0o600), os.WriteFile("editor/schema.json", schema, 0o600), os.Truncate("big/a.yaml", client.MaxFleetBytes+1),
		os.Symlink("..", "f/sub/loop"), os.Symlink("a.yaml", "f/same.yaml"), os.Symlink("../out/x.txt", "f/NOTES.txt"), os.Symlink("f", "link"),
		os.Symlink("..data/e.yaml", "mount/e.yaml"), os.Symlink("../f", "out/more"), os.Symlink("self.yaml", "dangling/self.yaml"),
		syscall.Mkfifo("pipes/b.yaml", 0o600),
	); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ why, paths, want string }{
		{"a folder, with a loop, a second name and a schema", "f", "f/a.yaml f/c.json f/sub/b.yml"},
		{"given twice", "./f/a.yaml f/ link f/sub -", "./f/a.yaml f/c.json f/sub/b.yml stdin"},
		{"a link as the folder", "link", "link/a.yaml link/c.json link/sub/b.yml"},
		{"a named file may have any name", "f/.sops.yaml f/README.md", "f/.sops.yaml f/README.md"},
		{"a mounted ConfigMap", "mount", "mount/e.yaml"},
		{"a link to another folder", "out", "out/more is a symbolic link that points outside the directory"},
		{"a link to itself", "dangling", "stat dangling/self.yaml: too many levels of symbolic links"},
		{"only a schema", "f editor", "directory editor has no *.yaml, *.yml or *.json files"},
		{"a pipe in a folder", "pipes", "pipes/b.yaml is a pipe, socket or device, not a file"},
		{"a pipe without a writer", "f pipes/b.yaml", "pipes/b.yaml is empty"},
		{"a device", "/dev/zero", "/dev/zero is a pipe, socket or device, not a file"},
		{"too large", "big", "big/a.yaml: the limit is 32 MiB in 20000 files"},
	} {
		files, err := collectFiles(strings.NewReader("{}"), strings.Fields(c.paths)...)
		got := strings.Join(lists.Map(files, func(f client.File) string { return f.Name }), " ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}
