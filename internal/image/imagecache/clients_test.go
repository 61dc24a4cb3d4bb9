package imagecache

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// The rescue systems use curl and wget. Both must be able to resume a partial download, whether our copy is complete or not.
func TestCurlAndWgetCanResume(t *testing.T) {
	for _, tool := range [][]string{
		{"curl", "-fsS", "-C", "-", "-O"},
		{"wget", "-q", "--continue"},
	} {
		for _, still := range []bool{false, true} {
			name := tool[0]
			if still {
				name += ", while it is fetched"
			}
			t.Run(name, func(t *testing.T) {
				requireTool(t, tool[0])
				o := newOrigin(t, 2_000_000)
				c := startCache(t, t.TempDir())
				address := c.Cache.URL(o.imageURL(), "")
				if still {
					o.gate = make(chan struct{})
					startReading(t, address)
				} else {
					c.assertServes(t, o.imageURL(), "", o.body)
				}
				here := t.TempDir()
				file := filepath.Join(here, "metal-amd64.raw.zst")
				if err := os.WriteFile(file, o.body[:700_000], 0o600); err != nil {
					t.Fatal(err)
				}
				cmd := exec.Command(tool[0], append(tool[1:], address)...)
				cmd.Dir = here
				var stderr strings.Builder
				cmd.Stderr = &stderr
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				if still {
					close(o.gate)
				}
				if err := cmd.Wait(); err != nil {
					t.Fatalf("%v: %s", err, stderr.String())
				}
				got, err := os.ReadFile(file)
				if err != nil || !bytes.Equal(got, o.body) {
					t.Errorf("%v, %d bytes", err, len(got))
				}
			})
		}
	}
}

func requireTool(t *testing.T, tool string) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	if _, err := exec.LookPath(tool); err != nil {
		tier.Missing(t, "%v: install %s", err, tool)
	}
}

// startReading reads the first bytes of an image and leaves the connection open.
func startReading(t *testing.T, address string) {
	t.Helper()
	resp, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if _, err := io.ReadFull(resp.Body, make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
}

func TestCurlSeesACutConnection(t *testing.T) {
	requireTool(t, "curl")
	o := newOrigin(t, 2_000_000)
	o.cutAfter = []int{900_000, 0, 0, 0, 0, 0, 0}
	c := startCache(t, t.TempDir())
	out, err := exec.Command("curl", "-fsS", "-o", filepath.Join(t.TempDir(), "f"), c.Cache.URL(o.imageURL(), "")).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "(18)") { // transfer closed with bytes remaining
		t.Errorf("%v: %s", err, out)
	}
}
