package rescue_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
)

// localHost is this machine acting as a rescue system: a real OpenSSH server for root on loopback, with loop devices as disks.
// Its sessions get a private /run, so that several can run at once.
type localHost struct {
	port int
	key  ssh.Signer
	pin  string
	tmp  string
}

// newLocalHost starts the server. commands maps program names to shell scripts that replace them.
func newLocalHost(t testing.TB, commands map[string]string) *localHost {
	t.Helper()
	requireLoopDevices(t)
	h := &localHost{tmp: t.TempDir()}
	h.key, _ = keyPair(t)
	public, hostKey := keyPair(t)
	h.pin = ssh.FingerprintSHA256(public.PublicKey())
	h.writeFile(t, "host_key", string(hostKey), 0o600)
	h.writeFile(t, "authorized_keys", string(ssh.MarshalAuthorizedKey(h.key.PublicKey())), 0o600)
	path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	for name, text := range commands {
		h.writeFile(t, "bin/"+name, "#!/bin/bash\n"+text+"\n", 0o755)
		path = strings.TrimPrefix(path, h.tmp+"/bin:")
		path = h.tmp + "/bin:" + path
	}

	h.port = freePort(t)
	config := fmt.Sprintf("Port %d\nListenAddress 127.0.0.1\nHostKey %s/host_key\nAuthorizedKeysFile %s/authorized_keys\nPermitRootLogin prohibit-password\n"+
		"StrictModes no\nUsePAM no\nPidFile none\nMaxStartups 100\nSetEnv PATH=%s HOME=%s\n", h.port, h.tmp, h.tmp, path, h.tmp)
	h.writeFile(t, "sshd_config", config, 0o600)
	cmd := exec.Command("unshare", "-m", "bash", "-c", `mount --make-rprivate / && mount -t tmpfs -o size=64m tmpfs /run && mkdir /run/sshd && exec "$0" -D -e -f "$1"`,
		"/usr/sbin/sshd", h.tmp+"/sshd_config")
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("sshd: %s", log.String())
		}
	})
	waitFor(t, "sshd to answer", func(ctx context.Context) (bool, error) {
		return rescue.IsListening(ctx, h.options()), nil
	})

	return h
}

// requireLoopDevices skips the test, with a message, if this machine cannot run it. CI runs everything.
func requireLoopDevices(t testing.TB) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	missing := ""
	for program, from := range map[string]string{
		"/usr/sbin/sshd": "openssh-server", "losetup": "mount", "unshare": "util-linux", "fallocate": "util-linux", "zstd": "zstd", "xz": "xz-utils",
		"curl": "curl", "sgdisk": "gdisk", "sfdisk": "fdisk", "wipefs": "util-linux",
	} {
		if _, err := exec.LookPath(program); err != nil {
			missing += fmt.Sprintf(" %s (apt-get install %s)", program, from)
		}
	}
	if os.Geteuid() != 0 {
		missing += " root"
	} else if out, err := exec.Command("losetup", "-f").CombinedOutput(); err != nil {
		missing += fmt.Sprintf(" loop devices (%s)", bytes.TrimSpace(out))
	}
	if missing != "" {
		tier.Missing(t, "writing real disks needs:%s", missing)
	}
}

func (h *localHost) writeFile(t testing.TB, name, text string, mode os.FileMode) {
	t.Helper()
	path := filepath.Join(h.tmp, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

func keyPair(t testing.TB) (ssh.Signer, []byte) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	s, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	return s, pem.EncodeToMemory(block)
}

func freePort(t testing.TB) int {
	t.Helper()
	return int(netip.MustParseAddrPort(freeport.Address(t)).Port())
}

func waitFor(t testing.TB, what string, check func(context.Context) (bool, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := wait.Until(ctx, what, 200*time.Millisecond, check); err != nil {
		t.Fatal(err)
	}
}

func (h *localHost) options() rescue.Options {
	return rescue.Options{Server: "db-1", Address: "127.0.0.1", Port: h.port, Key: h.key, HostKeyPins: []string{h.pin}}
}

func (h *localHost) open(t testing.TB) *rescue.Session {
	t.Helper()
	s, err := rescue.Open(t.Context(), h.options())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// run runs a command in a separate session, as an operator would.
func (h *localHost) run(t testing.TB, command string) string {
	t.Helper()
	c, err := ssh.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", h.port), &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(h.key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	out, err := s.CombinedOutput(command)
	if err != nil {
		t.Logf("%s: %v, %s", command, err, out)
	}
	return string(out)
}

// newLoopDisk creates a loop device that is filled with 0xff.
func newLoopDisk(t testing.TB, dir string, size int64) (fleet.Disk, string) {
	t.Helper()
	f, err := os.CreateTemp(dir, "disk")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	filler := bytes.Repeat([]byte{0xff}, 1<<20)
	for off := int64(0); off < size; off += 1 << 20 {
		if _, err := f.WriteAt(filler, off); err != nil {
			t.Fatal(err)
		}
	}
	return attachLoopDevice(t, f.Name(), size), f.Name()
}

func attachLoopDevice(t testing.TB, file string, size int64) fleet.Disk {
	t.Helper()
	out, err := exec.Command("losetup", "--find", "--show", file).CombinedOutput()
	if err != nil {
		t.Fatalf("losetup: %v, %s", err, out)
	}
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() { _ = exec.Command("losetup", "--detach", device).Run() })
	return fleet.Disk{Name: strings.TrimPrefix(device, "/dev/"), Serial: "LOOP", SizeBytes: size}
}

// waitForWrite opens a new session and waits until the write has ended.
func (h *localHost) waitForWrite(t testing.TB, w rescue.WriteRequest) (rescue.WriteStatus, error) {
	t.Helper()
	var st rescue.WriteStatus
	s := h.open(t)
	waitFor(t, "the write to end", func(ctx context.Context) (bool, error) {
		var err error
		st, err = s.WriteStatus(ctx)
		return err == nil && !st.Running, err
	})
	if st.Token != w.Token {
		t.Fatalf("the write is of %q", st.Token)
	}
	return st, st.Err(w)
}

func (h *localHost) write(t testing.TB, w rescue.WriteRequest) (rescue.WriteStatus, error) {
	t.Helper()
	if err := h.open(t).StartWrite(t.Context(), w); err != nil {
		return rescue.WriteStatus{}, err
	}
	return h.waitForWrite(t, w)
}
