package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReplacedFilesArePrivateAndLinksAreNotFollowed(t *testing.T) {
	for name, write := range map[string]func(string, []byte) error{
		"synced":   func(path string, data []byte) error { return Write(path, data, 0o600) },
		"unsynced": WriteUnsynced,
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			err := errors.Join(os.WriteFile("file", []byte("old"), 0o644), os.Symlink("file", "link"), os.Mkdir("dir", 0o700))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(write("file", []byte("file")), write("link", []byte("link"))); err != nil {
				t.Fatal(err)
			}
			for _, path := range []string{"file", "link"} {
				if got, err := os.ReadFile(path); string(got) != path {
					t.Errorf("%s contains %q, %v; want its name", path, got, err)
				}
				if info, err := os.Lstat(path); err != nil || info.Mode() != 0o600 {
					t.Errorf("%s is %v, %v; want a file of mode 0600", path, info, err)
				}
			}

			if write("dir", nil) == nil {
				t.Error("replaced a directory, want an error")
			}
			if all, _ := filepath.Glob("*"); len(all) != 3 {
				t.Errorf("found %v, want no temporary file", all)
			}
		})
	}
}
