package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// demoProcess is `talos-manager demo` running as a separate process with an empty environment.
type demoProcess struct {
	t    *testing.T
	dir  string
	cmd  *exec.Cmd
	out  *syncBuffer
	done chan struct{}
}

// startDemo starts a demo, as an unprivileged user if the test runs as root.
func startDemo(t *testing.T, args ...string) *demoProcess {
	t.Helper()
	home := t.TempDir()
	d := &demoProcess{t: t, dir: filepath.Join(home, "demo"), out: &syncBuffer{}, done: make(chan struct{})}
	d.cmd = exec.Command(binaryPath(t), append([]string{"demo", "--dir", d.dir}, args...)...)
	d.cmd.Dir, d.cmd.Env = home, []string{"HOME=" + home, gcSetting()}
	d.cmd.Stdout, d.cmd.Stderr = d.out, d.out
	dropPrivileges(t, d.cmd, home)
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		d.cmd.Wait() //nolint:errcheck // how it ended is in its state
		close(d.done)
	}()
	t.Cleanup(func() {
		d.cmd.Process.Kill() //nolint:errcheck // it may have ended
		<-d.done
		if t.Failed() && d.out.String() != "" {
			t.Logf("it said:\n%s", d.out)
		}
	})
	return d
}

// dropPrivileges makes cmd run as the user nobody and hands folder over to that user. It does nothing unless the test runs as root.
func dropPrivileges(t *testing.T, cmd *exec.Cmd, folder string) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	for dir := folder; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chown(folder, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
}

// waitForOutput waits until the output contains what, and returns all of it.
func (d *demoProcess) waitForOutput(timeout time.Duration, what string) string {
	d.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		ended := d.hasExited()
		if output := d.out.String(); strings.Contains(output, what) {
			return output
		} else if ended || time.Now().After(deadline) {
			d.t.Fatalf("it ended, or %s passed, and it did not say %q", timeout, what)
		}
	}
}

func (d *demoProcess) hasExited() bool {
	select {
	case <-d.done:
		return true
	default:
		return false
	}
}

// waitForExit returns the exit code.
func (d *demoProcess) waitForExit(timeout time.Duration) int {
	d.t.Helper()
	select {
	case <-d.done:
		return d.cmd.ProcessState.ExitCode()
	case <-time.After(timeout):
		d.t.Fatalf("it does not end within %s", timeout)
		return -1
	}
}

func (d *demoProcess) interrupt() {
	d.t.Helper()
	if err := d.cmd.Process.Signal(os.Interrupt); err != nil {
		d.t.Fatal(err)
	}
}

// readEnv parses env.sh.
func (d *demoProcess) readEnv() map[string]string {
	d.t.Helper()
	f, err := os.Open(filepath.Join(d.dir, "env.sh"))
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	values := map[string]string{}
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if m := regexp.MustCompile(`^export (\w+)='([^']*)'$`).FindStringSubmatch(lines.Text()); m != nil {
			values[m[1]] = m[2]
		}
	}
	return values
}

const staysUpMessage = "The demo keeps running"

// occupyDefaultPort holds port 8080 until the tests end, so that programs must find another one.
var occupyDefaultPort = sync.OnceValue(func() net.Listener {
	for range 100 { // a demo may hold the port and then release it
		if l, err := net.Listen("tcp", "127.0.0.1:8080"); err == nil {
			return l
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
})

// A demo creates its cluster with port 8080 taken, no environment and no privileges. It listens on the manager's socket only,
// and Ctrl-C ends it.
func TestADemoListensOnOneSocketAndEndsAtCtrlC(t *testing.T) {
	t.Parallel()
	occupyDefaultPort()
	d := startDemo(t, "--speed", "40")
	output := d.waitForOutput(waitTimeout, staysUpMessage)
	url := d.readEnv()["TALOS_MANAGER_URL"]
	if url == "" || strings.HasSuffix(url, ":8080") || !strings.Contains(output, url) {
		t.Errorf("it is at %q", url)
	}
	if got := listeningAddresses(t, d.cmd.Process.Pid); len(got) != 1 || "http://"+got[0] != url {
		t.Errorf("it listens on %v, want the manager's %s alone", got, url)
	}
	if strings.Contains(output, "hcloud server list") || d.readEnv()["HCLOUD_ENDPOINT"] != "" {
		t.Error("it tells of APIs that nobody can reach")
	}
	d.waitForLoad()
	d.interrupt()
	if code := d.waitForExit(waitTimeout); code != 0 {
		t.Errorf("exit code %d after Ctrl-C", code)
	}
}

// waitForLoad waits until the cluster's chart shows the demo's workload. An idle cluster uses less than two cores.
func (d *demoProcess) waitForLoad() {
	env := d.readEnv()
	c, err := client.New(client.Options{URL: env["TALOS_MANAGER_URL"], Token: env["TALOS_MANAGER_TOKEN"]})
	if err != nil {
		d.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	err = wait.Until(ctx, "load in the chart", 250*time.Millisecond, func(ctx context.Context) (bool, error) {
		history, err := c.ClusterUsageHistory(ctx, "demo", client.LastHour)
		isLoaded := func(u client.Usage) bool { return u.CPU.Used != nil && *u.CPU.Used > 2 }
		return slices.ContainsFunc(history.Items, isLoaded), err
	})
	if err != nil {
		d.t.Error(err)
	}
}

// listeningAddresses returns the TCP and UDP addresses that a process listens on.
func listeningAddresses(t *testing.T, pid int) (addresses []string) {
	t.Helper()
	inodes := map[string]bool{}
	links, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil {
		t.Fatal(err)
	}

	for _, link := range links {
		if to, err := os.Readlink(link); err == nil && strings.HasPrefix(to, "socket:[") {
			inodes[strings.Trim(to, "socket:[]")] = true
		}
	}

	if len(inodes) == 0 {
		t.Fatal("/proc shows no sockets of the process")
	}
	const listen, udp = "0A", "07"
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if len(f) > 9 && inodes[f[9]] && (f[3] == listen || strings.HasPrefix(table, "udp") && f[3] == udp) {
				addresses = append(addresses, parseProcNetAddress(f[1]))
			}
		}
	}

	return addresses
}

// parseProcNetAddress parses an address of /proc/net/tcp. IPv4 is in host byte order, which is little-endian on our test machines.
func parseProcNetAddress(text string) string {
	var a, b, c, d, port int
	if n, _ := fmt.Sscanf(text, "%02X%02X%02X%02X:%04X", &d, &c, &b, &a, &port); n != 5 || len(text) != len("0100007F:1F90") {
		return text
	}
	return fmt.Sprintf("%d.%d.%d.%d:%d", a, b, c, d, port)
}

// Each of these demos exits or is stopped. Its exit code and last line must give the reason.
func TestADemoThatCannotSucceedSaysWhy(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	somebodys := t.TempDir()
	if err := os.WriteFile(filepath.Join(somebodys, "thesis.txt"), []byte("years of work"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why  string
		args []string
		code int
		says string
	}{
		{"the time is too short", []string{"--once", "--timeout", "3s"}, 8, "not healthy after 3s: "},
		{"the folder is a file", []string{"--once", "--dir", filepath.Join(somebodys, "thesis.txt")}, 3, "--dir: "},
		{"the folder cannot be made", []string{"--once", "--dir", "/proc/demo"}, 3, "--dir: "},
		{"the folder may not be written to", []string{"--once", "--dir", readOnlyDir(t)}, 3, "--dir: "},
		{"the folder holds something else", []string{"--once", "--dir", somebodys}, 6, "is not empty and was not created by a demo"},
		{"the address is taken", []string{"--once", "--listen", taken.Addr().String()}, 3, "address already in use"},
		{"no servers", []string{"--once", "--servers", "0"}, 2, "--servers 0"},
		{"too many servers", []string{"--once", "--servers", "100000"}, 3, "1 to 2000"},
	} {
		t.Run(c.why, func(t *testing.T) {
			d := startDemo(t, c.args...)
			if code := d.waitForExit(waitTimeout); code != c.code || !strings.Contains(d.out.String(), c.says) {
				t.Errorf("exit code %d, want %d and %q", code, c.code, c.says)
			}
		})
	}

	if text, err := os.ReadFile(filepath.Join(somebodys, "thesis.txt")); err != nil || string(text) != "years of work" {
		t.Errorf("the thesis: %q, %v", text, err)
	}
}

func readOnlyDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for up := dir; up != os.TempDir() && up != "/"; up = filepath.Dir(up) {
		if err := os.Chmod(up, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(dir, 0o555); err != nil {
		t.Fatal(err)
	}
	return dir
}

// With --once, Ctrl-C in the middle of the story counts as a failure.
func TestCtrlCInTheMiddleOfTheJob(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why  string
		args []string
		code int
	}{
		{"the cluster is not healthy", []string{"--once"}, 130},
		{"it would have stayed up", nil, 0},
	} {
		t.Run(c.why, func(t *testing.T) {
			d := startDemo(t, c.args...)
			d.waitForOutput(waitTimeout, "installs started")
			d.interrupt()
			begun := time.Now()
			if code := d.waitForExit(waitTimeout); code != c.code {
				t.Errorf("exit code %d, want %d", code, c.code)
			}
			if took := time.Since(begun); took > 8*time.Second {
				t.Errorf("it took %s to end", took)
			}
		})
	}
}

// Two demos can run side by side, even exposed ones. A second demo in the same directory is rejected and does no harm.
func TestDemosDoNotDisturbEachOther(t *testing.T) {
	t.Parallel()
	a := startDemo(t, "--servers", "2", "--speed", "40", "--expose")
	b := startDemo(t, "--servers", "2", "--speed", "40", "--expose")
	a.waitForOutput(waitTimeout, "installs started")
	c := exec.Command(binaryPath(t), "demo", "--once", "--dir", a.dir)
	dropPrivileges(t, c, filepath.Dir(a.dir))
	out, err := c.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 5 || !strings.Contains(string(out), "a demo is already running in --dir "+a.dir) {
		t.Errorf("a second demo in one folder: %v %s", err, out)
	}
	for _, d := range []*demoProcess{a, b} {
		if output := d.waitForOutput(waitTimeout, staysUpMessage); !strings.Contains(output, "all 2 nodes are Ready") {
			t.Error("it is not healthy")
		}
	}
	for name, value := range a.readEnv() {
		if strings.Contains(value, "127.0.0.1") && value == b.readEnv()[name] {
			t.Errorf("both have %s=%s", name, value)
		}
	}
}
