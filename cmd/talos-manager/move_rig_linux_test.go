package main

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// serverSetup runs OpenSSH's sshd on overlays of this machine's folders, so that a move changes nothing outside of the test.
const serverSetup = `set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/sshd /run/systemd/system
for dir in etc usr var/lib; do
	mkdir -p /run/upper/$dir /run/work/$dir
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/upper/$dir,workdir=/run/work/$dir overlay /$dir
done
rm -rf /etc/talos-manager /var/lib/talos-manager /var/lib/private /usr/bin/talos-manager /usr/bin/sudo /usr/bin/systemctl /usr/bin/journalctl
rm -f /etc/systemd/system/talos-manager.service /usr/lib/systemd/system/talos-manager.service
install systemctl journalctl /usr/bin/
install -m 644 key.pub /run/authorized_keys
echo 'guest:*:4242:4242::/:/bin/sh' >>/etc/passwd
exec /usr/sbin/sshd -D -e -f "$PWD/sshd_config"`

// fakeSystemctl stands in for systemd, which would have to be process 1 with its own cgroups. The shell reads the quotes of an
// EnvironmentFile as systemd does.
const fakeSystemctl = `#!/bin/sh
[ "$1" != -q ] || { exec >/dev/null; shift; }
case $1 in
is-active) if flock -n /run/service true; then echo inactive; exit 3; fi; echo active ;;
is-enabled) test -e /run/enabled ;;
enable) test -e /etc/systemd/system/talos-manager.service && touch /run/enabled ;;
start)
	ln -sfn private/talos-manager /var/lib/talos-manager
	set -a; DATA_DIR=/var/lib/talos-manager; . /etc/talos-manager/env
	setsid flock -n /run/service /usr/bin/talos-manager serve >>/run/journal 2>&1 </dev/null &
esac
`

// faultySSH runs the real ssh with the test's config. FAULT names a step of the move, and what goes wrong at it.
const faultySSH = `#!/bin/sh
ssh="%s -F %s"
FAULT=${FAULT:-none}
for command; do :; done
case "$command" in *"'${FAULT%%%% *}' '"*) ;; *) exec $ssh "$@" ;; esac
case ${FAULT#* } in
kill-before) kill -9 $PPID ;;
kill-after) $ssh "$@"; kill -9 $PPID ;;
interrupt) kill -INT $PPID; exec sleep 60 ;;
cut) head -c 20000 | $ssh "$@"; exit 255 ;;
lose-answer) $ssh "$@"; exit 255 ;;
esac
`

// moveRig is a computer with a manager, and a server with sshd and an HTTPS proxy.
type moveRig struct {
	t       *testing.T
	local   *managerProcess
	dataDir string
	dir     string // home of the user, and the rig's files
	root    string // the server's file system
	listen  string // where the proxy forwards to
	proxy   *httptest.Server
	env     []string // of the user's commands
}

// newMoveRig starts the server, and prepares a manager with these settings.
func newMoveRig(t *testing.T, settings ...string) *moveRig {
	t.Helper()
	tier.Integration(t, tier.Tools)
	ssh, err := exec.LookPath("ssh")
	if _, statErr := os.Stat("/usr/sbin/sshd"); err != nil || statErr != nil || exec.Command("unshare", "-mpf", "true").Run() != nil {
		tier.Missing(t, "a move needs root with namespaces, openssh-client and openssh-server")
	}
	r := &moveRig{t: t, dir: t.TempDir(), listen: freeport.Address(t)}
	r.dataDir = filepath.Join(r.dir, "it's here")

	nowhere := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(nowhere.Close)
	r.local = newManagerProcess(t, append([]string{
		"DATA_DIR=" + r.dataDir, "HOST=", "HCLOUD_ENDPOINT=" + nowhere.URL, "ROBOT_URL=" + nowhere.URL, "FACTORY_URL=" + nowhere.URL,
		"CHART_MIRROR=" + nowhere.URL,
	}, settings...)...)

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.listen})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	r.proxy = httptest.NewUnstartedServer(forward)
	r.proxy.Config.ErrorLog = forward.ErrorLog
	r.proxy.StartTLS()
	t.Cleanup(r.proxy.Close)
	r.write(r.dir+"/ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: r.proxy.Certificate().Raw})))

	r.write(r.dir+"/bin/ssh", fmt.Sprintf(faultySSH, ssh, r.dir+"/ssh_config"))
	r.write(r.dir+"/small-program", "#!/bin/sh\nexec "+binaryPath(t)+` "$@"`) // spares sending the real one
	r.env = []string{"HOME=" + r.dir, "PATH=" + r.dir + "/bin:" + os.Getenv("PATH"), "SSL_CERT_FILE=" + r.dir + "/ca.pem", "DATA_DIR=" + r.dataDir, "TMPDIR=" + r.dir}
	r.startServer()
	return r
}

func (r *moveRig) startServer() {
	for _, key := range []string{"key", "host_key"} {
		if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", r.dir+"/"+key).CombinedOutput(); err != nil {
			r.t.Fatalf("%v: %s", err, out)
		}
	}
	address := freeport.Address(r.t)
	_, port, _ := net.SplitHostPort(address)
	r.write(r.dir+"/sshd_config", fmt.Sprintf("ListenAddress %s\nHostKey %s/host_key\nAuthorizedKeysFile /run/authorized_keys\n"+
		"PermitRootLogin prohibit-password\nStrictModes no\nUsePAM no\nPidFile none\nKexAlgorithms curve25519-sha256\nSetEnv HOME=/run\n", address, r.dir))
	r.write(r.dir+"/ssh_config", fmt.Sprintf("Host stranger\nHostKeyAlias stranger\nHost *\nHostName 127.0.0.1\nPort %s\nHostKeyAlias server\n"+
		"IdentityFile %[2]s/key\nIdentityAgent none\nUserKnownHostsFile %[2]s/known_hosts\nBatchMode yes\n", port, r.dir))
	r.write(r.dir+"/known_hosts", "server "+r.read(r.dir+"/host_key.pub"))
	r.write(r.dir+"/systemctl", fakeSystemctl)
	r.write(r.dir+"/journalctl", "#!/bin/sh\ncat /run/journal\n")

	var out syncBuffer
	cmd := exec.Command("unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", serverSetup)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.dir, &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.root = fmt.Sprintf("/proc/%d/root", cmd.Process.Pid)
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Logf("the server's manager said:\n%s", r.read(r.root+"/run/journal"))
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	eventually(r.t, "sshd listens", func() bool { return out.String() != "" })
	if !strings.Contains(out.String(), "Server listening") {
		r.t.Fatalf("sshd does not start: %s", &out)
	}
}

// run runs a command as the user, with more variables.
func (r *moveRig) run(env []string, args ...string) (output string, code int) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), waitTimeout)
	defer cancel()
	cmd := r.command(ctx, env, args...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		r.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (r *moveRig) command(ctx context.Context, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binaryPath(r.t), args...)
	cmd.Dir, cmd.Env = r.dir, append(r.env[:len(r.env):len(r.env)], env...)
	return cmd
}

// expect runs a command, and checks its exit code and output. The code of a killed command is -1.
func (r *moveRig) expect(code int, want string, env []string, args ...string) string {
	r.t.Helper()
	out, got := r.run(env, args...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		r.t.Fatalf("%v %s: exit code %d, want %d and %q:\n%s", env, strings.Join(args, " "), got, code, want, out)
	}
	return out
}

// moveArgs returns the arguments of a move behind the proxy.
func (r *moveRig) moveArgs(destination string, more ...string) []string {
	return append(append([]string{"move", "--host", r.proxy.URL, "--listen", r.listen, "--yes"}, more...), "--", destination)
}

// expectNoStartHere checks that serve refuses the data folder.
func (r *moveRig) expectNoStartHere(code int, want string) {
	r.t.Helper()
	r.expect(code, want, append(r.local.env[len(os.Environ()):], "LISTEN=127.0.0.1:0"), "serve", "--accept-database")
}

func (r *moveRig) answersHere() bool {
	_, err := r.local.client.Version(r.t.Context())
	return err == nil
}

func (r *moveRig) everStartedThere() bool {
	_, err := os.Stat(r.root + "/run/journal")
	return err == nil
}

func (r *moveRig) write(file, text string) {
	r.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o700)); err != nil {
		r.t.Fatal(err)
	}
}

// read returns a file's text, or "" if there is none.
func (r *moveRig) read(file string) string {
	text, _ := os.ReadFile(file)
	return string(text)
}

func (r *moveRig) remove(file string) {
	r.t.Helper()
	if err := os.RemoveAll(file); err != nil {
		r.t.Fatal(err)
	}
}
