package mirror_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Nodes pull with containerd. It reads its mirrors from one file per registry, which Talos writes from the machine config.
func TestContainerdPullsFromSeveralRegistriesOnOnePort(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	if _, err := exec.LookPath("containerd"); err != nil || os.Getuid() != 0 {
		tier.Missing(t, "containerd needs root, and has to be installed: %v", err)
	}
	hub, other := newUpstream(t), newUpstream(t)
	images := map[string]string{
		"docker.io/library/app:v1": hub.push(t, "library/app:v1", 2), "ghcr.io/library/app:v1": other.push(t, "library/app:v1", 2),
	}
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"docker.io=" + hub.URL, "ghcr.io=" + other.URL}})

	dir, err := os.MkdirTemp("/tmp", "cd") // containerd rejects long socket paths
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	hosts := filepath.Join(dir, "hosts")
	for _, name := range []string{"docker.io", "ghcr.io"} {
		text := fmt.Sprintf("server = \"http://127.0.0.1:1\"\n[host.%q]\n  capabilities = [\"pull\", \"resolve\"]\n", s.URL)
		if err := errors.Join(os.MkdirAll(filepath.Join(hosts, name), 0o700), os.WriteFile(filepath.Join(hosts, name, "hosts.toml"), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	socket := filepath.Join(dir, "containerd.sock")
	config := filepath.Join(dir, "config.toml")
	text := fmt.Sprintf("version = 2\nroot = %q\nstate = %q\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\", \"io.containerd.internal.v1.opt\"]\n[grpc]\naddress = %q\n[ttrpc]\naddress = %q\n",
		filepath.Join(dir, "root"), filepath.Join(dir, "state"), socket, socket+".ttrpc")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	daemon := exec.CommandContext(t.Context(), "containerd", "--config", config, "--log-level", "error")
	daemon.Stderr = os.Stderr
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		daemon.Process.Kill()
		daemon.Wait()
	}()

	ctr := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "ctr", append([]string{"--connect-timeout", "30s", "--address", socket}, args...)...).CombinedOutput()
		return string(out), err
	}
	for image, digest := range images {
		if out, err := ctr("content", "fetch", "--hosts-dir", hosts, image); err != nil {
			t.Fatalf("%s: %v: %s", image, err, out)
		}
		if out, err := ctr("content", "get", digest); err != nil {
			t.Errorf("%s is not %s: %v: %s", image, digest, err, out)
		}
	}
}
