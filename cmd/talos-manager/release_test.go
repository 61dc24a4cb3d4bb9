package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// mustRun runs a program in dir and returns its combined output.
func mustRun(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	c.Dir, c.Env = dir, append(os.Environ(), env...)
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func TestAReleaseIsComplete(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	if _, err := exec.LookPath("dpkg-deb"); err != nil || runtime.GOOS != "linux" {
		tier.Missing(t, "a package for Debian is made on Debian: %v", err)
	}
	dist := filepath.Join(t.TempDir(), "dist")
	// The same flags as in other tests let Go reuse its build cache. The best compression would take most of the time.
	env := []string{"VERSION=v9.9.9", "DIST=" + dist, "TARGETS=linux/" + runtime.GOARCH, "BUILD=", "DPKG_DEB_COMPRESSOR_LEVEL=1"}
	mustRun(t, "../..", env, "bash", "scripts/release.sh")
	mustRun(t, dist, nil, "sha256sum", "--check", "--strict", "SHA256SUMS")

	var parts struct{ Components []struct{ Name string } }
	text, err := os.ReadFile(filepath.Join(dist, "talos-manager-v9.9.9-linux-"+runtime.GOARCH+".sbom.json"))
	if err == nil {
		err = json.Unmarshal(text, &parts)
	}
	if err != nil || len(parts.Components) < 100 || !strings.Contains(string(text), "pkg:golang/modernc.org/sqlite@") {
		t.Errorf("it is made of %d parts, %v", len(parts.Components), err)
	}

	root := t.TempDir()
	mustRun(t, dist, nil, "dpkg-deb", "-x", "talos-manager_9.9.9_"+runtime.GOARCH+".deb", root)
	if output := mustRun(t, root, []string{"TALOS_MANAGER_URL="}, "usr/bin/talos-manager", "version", "--url", ""); !strings.Contains(output, "v9.9.9") {
		t.Errorf("the program of the package is %s", output)
	}
	if info, err := os.Stat(filepath.Join(root, "etc/talos-manager/env")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the settings: %v, %v", info, err)
	}
}

// Installing the next package must count as an upgrade.
func TestAPackageIsNewerThanThoseBeforeIt(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	if _, err := exec.LookPath("dpkg"); err != nil {
		tier.Missing(t, "%v", err)
	}
	number := func(version string) string {
		return strings.TrimSpace(mustRun(t, "../..", nil, "bash", "scripts/debian-version.sh", version))
	}
	for _, c := range []struct{ why, older, newer string }{
		{"a commit whose name begins with a digit", number("6fbfe2e5"), "0.1.0"},
		{"a commit whose name begins with a letter", number("e6fbf25-dirty"), "0.1.0"},
		{"a commit before", "0~1700000000.ffffffff", number("6fbfe2e5")},
		{"a release", number("v1.9.3"), number("v1.10.0")},
		{"a commit after a release", number("v1.9.3"), number("v1.9.3-5-g6fbfe2e5")},
	} {
		if err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", c.older, "lt", c.newer).Run(); err != nil {
			t.Errorf("%s: %s is not older than %s", c.why, c.older, c.newer)
		}
	}
}

// goImage replaces the Dockerfile's base image with this machine's own Go, because no registry is reachable. Go and its caches
// are mounted, and the tests' flags keep it from compiling anything twice. The wrapper of make bench is not in the image.
const goImage = `FROM scratch
COPY busybox /bin/busybox
COPY ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
ENV PATH=/usr/local/go/bin:/bin GOMODCACHE=/mod GOCACHE=/cache GOPROXY=off GOFLAGS="-mod=mod %s -toolexec=" GOTOOLCHAIN=local HOME=/root
RUN ["/bin/busybox", "mkdir", "/tmp"]
RUN ["/bin/busybox", "--install", "-s", "/bin"]
`

func TestTheImageStartsAsNobodyOnAReadOnlyDisk(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	for _, program := range []string{"buildah", "podman", "busybox"} {
		if _, err := exec.LookPath(program); err != nil || os.Getuid() != 0 {
			tier.Missing(t, "an image is built as root, with %s: %v", program, err)
		}
	}
	// The test uses its own image storage. Test machines may not allow raising limits.
	dir := t.TempDir()
	conf := filepath.Join(dir, "containers.conf")
	if err := os.WriteFile(conf, []byte("[containers]\ndefault_ulimits = []\n[engine]\nruntime = \"runc\"\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"none\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	running, err := os.MkdirTemp("/tmp", "tm") // podman rejects long paths
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(running) })
	store := []string{"--root", filepath.Join(dir, "root"), "--runroot", running, "--storage-driver", "vfs"}
	with := func(program, verb string, args ...string) []string {
		return append(append([]string{program}, store...), append([]string{verb}, args...)...)
	}
	do := func(where string, command []string) string {
		t.Helper()
		return mustRun(t, where, []string{"CONTAINERS_CONF=" + conf}, command[0], command[1:]...)
	}

	base := filepath.Join(dir, "base")
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{busybox: "busybox", "/etc/ssl/certs/ca-certificates.crt": "ca-certificates.crt"} {
		mustRun(t, "", nil, "install", "-D", from, filepath.Join(base, to))
	}
	if err := os.WriteFile(filepath.Join(base, "Dockerfile"), fmt.Appendf(nil, goImage, os.Getenv("GOFLAGS")), 0o600); err != nil {
		t.Fatal(err)
	}
	do(base, with("buildah", "bud", "--isolation", "chroot", "-t", "docker.io/library/golang:1.26", "."))
	env := strings.Fields(mustRun(t, "", nil, "go", "env", "GOROOT", "GOMODCACHE", "GOCACHE"))
	do("../..", with("buildah", "bud", "--isolation", "chroot", "--pull-never", "--build-arg", "VERSION=v9.9.9",
		"-v", env[0]+":/usr/local/go", "-v", env[1]+":/mod", "-v", env[2]+":/cache", "-t", "talos-manager", "."))

	try := with("podman", "run", "--rm", "--network", "host", "docker.io/library/golang:1.26", "/bin/true")
	probe := exec.CommandContext(t.Context(), try[0], try[1:]...)
	probe.Env = append(os.Environ(), "CONTAINERS_CONF="+conf)
	out, err := probe.CombinedOutput()
	contained := err == nil
	if !contained { // some sandboxes cannot start containers; there it runs on the image's files as the current user
		fmt.Fprintf(os.Stderr, "NOT ALL IS TESTED HERE: this machine starts no containers: %v: %s\n", err, out)
	}
	for user, more := range map[string][]string{
		"65532:65532": {"--read-only", "--tmpfs", "/tmp", "-v", "data:/data"},
		"1000:1000":   nil, // Heroku and others pick a user and mount nothing
	} {
		address := freeport.Address(t)
		start := with("podman", "run", append([]string{"--rm", "--network", "host", "--cap-drop", "all", "--user", user, "-e", "LISTEN=" + address}, more...)...)
		start = append(start, "talos-manager")
		if !contained {
			name := "tm" + user[:4]
			do("", with("buildah", "from", "--name", name, "--pull-never", "talos-manager"))
			start = with("buildah", "run", "--isolation", "chroot", "--user", user, "-e", "LISTEN="+address, "-e", "DATA_DIR=/data", name, "/talos-manager", "serve")
		}
		c := exec.CommandContext(t.Context(), start[0], start[1:]...)
		c.Env = append(os.Environ(), "CONTAINERS_CONF="+conf)
		checkImageServes(t, c, address, contained) // buildah kills what it runs
	}
}

// checkImageServes starts the image, waits until it is ready, and stops it.
func checkImageServes(t *testing.T, c *exec.Cmd, address string, wantCleanExit bool) {
	t.Helper()
	var output strings.Builder
	c.Stdout, c.Stderr = &output, &output
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for ready := false; !ready; time.Sleep(50 * time.Millisecond) {
		select {
		case err := <-ended:
			t.Fatalf("%s\nended: %v\n%s", c, err, output.String())
		case <-ctx.Done():
			t.Fatalf("%s\ndoes not answer", c)
		default:
		}
		if r, err := http.Get(fmt.Sprintf("http://%s/readyz", address)); err == nil {
			ready = r.StatusCode == http.StatusOK
			r.Body.Close()
		}
	}
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil && wantCleanExit || !strings.Contains(output.String(), "Talos Manager v9.9.9") {
		t.Errorf("in the end: %v\n%s", err, output.String())
	}
}
