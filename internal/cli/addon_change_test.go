package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestValuesFilesAreReadAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reason        string
		files         []string
		want, wantErr string
	}{
		{"BOM and CRLF", []string{"\ufeffa: 1 # why\r\n"}, "a: 1 # why\n", ""},
		{"UTF-16", []string{"\xff\xfea\x00:\x00 \x001\x00"}, "a: 1", ""},
		{"tabs", []string{"a:\n\tb: 1\n"}, "a:\n  b: 1\n", ""},
		{"empty", []string{""}, "", ""},
		{"later files win", []string{"a: {b: 1, c: 10000000}", "", "a: {b: null}"}, "a:\n  b: null\n  c: 10000000\n", ""},
		{"Latin-1", []string{"a: \xe4b"}, "", "not UTF-8"},
		{"a list", []string{"a: 1", "- a"}, "", "values.yaml: the values are not a YAML mapping"},
	} {
		a := &addonChange{program: &program{}}
		a.cmd = a.allFlags()
		for _, text := range c.files {
			path := filepath.Join(t.TempDir(), "values.yaml")
			must(os.WriteFile(path, []byte(text), 0o600))
			must(a.cmd.Flags().Set("values", path))
		}
		switch got, err := a.readValues(); {
		case err != nil && (c.wantErr == "" || !strings.Contains(err.Error(), c.wantErr)):
			t.Errorf("%s: %v", c.reason, err)
		case err == nil && (c.wantErr != "" || *got != c.want):
			t.Errorf("%s: got %q", c.reason, *got)
		}
	}
}
