package installer

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAnImageServesOnlyItsOwnParts(t *testing.T) {
	f, base := newFactory(t), officialImage("amd64")
	image := f.mustBuild(t, specOf(f.push(base), hello))
	layer := must(pull(t, image).Manifest()).Layers[1]
	tests := []struct {
		reason, method, path, ranges string
		status                       int
		length                       int64
	}{
		{"the manifest by any tag", "HEAD", "manifests/v1", "", 200, image.record.Manifest.Size},
		{"the manifest by digest", "GET", "manifests/" + image.Digest, "", 200, image.record.Manifest.Size},
		{"a layer", "HEAD", "blobs/" + layer.Digest.String(), "", 200, layer.Size},
		{"a resumed download", "GET", "blobs/" + layer.Digest.String(), "bytes=100-", 206, layer.Size - 100},
		{"another manifest", "GET", "manifests/" + must(base.Digest()).String(), "", 404, -1},
		{"another blob of the cache", "GET", "blobs/" + must(base.Manifest()).Layers[1].Digest.String(), "", 404, -1},
		{"another route", "GET", "referrers/" + layer.Digest.String(), "", 404, -1},
		{"a push", "PUT", "manifests/v1", "", 405, -1},
	}
	for _, tt := range tests {
		w, r := httptest.NewRecorder(), httptest.NewRequest(tt.method, "/v2/own/installer/"+tt.path, nil)
		r.Header.Set("Range", tt.ranges)
		image.ServeHTTP(w, r)
		if got := w.Result(); got.StatusCode != tt.status || got.ContentLength != tt.length || (got.StatusCode < http.StatusBadRequest) != (got.Header.Get("Docker-Content-Digest") != "") {
			t.Errorf("%s: %s with %v", tt.reason, got.Status, got.Header)
		}
	}
}

// startContainerd starts a containerd with a folder and socket of its own, and returns a function that runs ctr for it.
func startContainerd(t *testing.T) (dir string, ctr func(stdin []byte, args ...string) string) {
	tier.Integration(t, tier.Tools)
	if _, err := exec.LookPath("containerd"); err != nil || os.Getuid() != 0 {
		tier.Missing(t, "containerd needs root, and has to be installed: %v", err)
	}
	dir = must(os.MkdirTemp("/tmp", "cd")) // containerd rejects long socket paths
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, config := filepath.Join(dir, "containerd.sock"), filepath.Join(dir, "config.toml")
	check(os.WriteFile(config, fmt.Appendf(nil, `version = 2
root = %q
state = %q
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
grpc.address = %q
ttrpc.address = %q
`, filepath.Join(dir, "root"), filepath.Join(dir, "state"), socket, socket+".ttrpc"), 0o600))

	daemon := exec.CommandContext(t.Context(), "containerd", "--config", config, "--log-level", "error")
	check(daemon.Start())
	t.Cleanup(func() { _ = daemon.Wait() })
	return dir, func(stdin []byte, args ...string) string {
		return string(run(t, stdin, "ctr", append([]string{"--connect-timeout", "30s", "--address", socket}, args...)...))
	}
}

// Talos 1.13 and later import the image; older versions pull it.
func TestContainerdImportsAndPullsAnImage(t *testing.T) {
	dir, ctr := startContainerd(t)
	f := newFactory(t)
	spec := Spec{Base: f.push(officialImage(runtime.GOARCH)), Architecture: fleet.Architecture(runtime.GOARCH), Extensions: []fleet.Extension{hello}}
	imported := f.mustBuild(t, spec)
	spec.Extensions = []fleet.Extension{extensionOf("agent", 8)}
	pulled := f.mustBuild(t, spec)

	const importedName = "talos-manager.invalid/installer:v1.14.0-own"
	var archive bytes.Buffer
	check(imported.WriteArchive(&archive, importedName))
	ctr(archive.Bytes(), "images", "import", "--snapshotter", "native", "-")
	pulledName := serve(t, pulled)
	ctr(nil, "images", "pull", "--snapshotter", "native", "--plain-http", pulledName)

	for name, image := range map[string]*Image{importedName: imported, pulledName: pulled} {
		if list := ctr(nil, "images", "list", fmt.Sprintf("name==%q", name)); !strings.Contains(list, image.Digest) {
			t.Errorf("%s is not %s:\n%s", name, image.Digest, list)
		}
		uki, unpacked := "usr/install/"+runtime.GOARCH+"/"+ukiName, false
		for _, path := range must(filepath.Glob(filepath.Join(dir, "root/*.native/snapshots/*", uki))) {
			unpacked = unpacked || bytes.Equal(must(os.ReadFile(path)), filesOf(pull(t, image))[uki])
		}
		if !unpacked {
			t.Errorf("containerd did not unpack the UKI of %s", name)
		}
	}
}
