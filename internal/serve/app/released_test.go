package app

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each release adds the names of its settings and their environment variables to testdata/released. They keep working.
func TestReleasedSettingsStay(t *testing.T) {
	files, err := filepath.Glob("testdata/released/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		words := strings.Fields(string(text))
		if len(words) < 2*27 {
			t.Errorf("%s names only %d settings", file, len(words)/2)
		}
		for pair := range slices.Chunk(words, 2) {
			if !slices.ContainsFunc(List, func(s Setting) bool { return s.Name == pair[0] && s.Env == pair[1] }) {
				t.Errorf("%s had the setting %s and its variable %s: one of them is gone", filepath.Base(file), pair[0], pair[1])
			}
		}
	}
}
