package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheReportHasNoSecrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report")
	r, err := createReport(path, "cloud-token")
	if err != nil {
		t.Fatal(err)
	}
	r.printf("worker-1: %s tm_a1_b2 abcdef.0123456789abcdef %s=", "cloud-token", strings.Repeat("a+9", 15))
	r.close()

	got, err := os.ReadFile(path)
	if want := "worker-1:" + strings.Repeat(" [redacted]", 4) + "\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
