package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

const password = "correct horse battery"

// These timeouts only catch hangs. Other tests run in parallel, so work may take several times longer than on an idle machine.
const (
	waitTimeout = 3 * time.Minute // for one event
	testTimeout = 6 * time.Minute // for a whole test
)

// buildOnce builds the binary once for all tests of this package.
var buildOnce = sync.OnceValues(func() (string, error) {
	if err := errors.Join(os.Mkdir(binaryDir(), 0o755), os.Chmod(binaryDir(), 0o755)); err != nil { // some tests run it as another user
		return "", err
	}
	path := filepath.Join(binaryDir(), "talos-manager")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, ".").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return path, nil
})

func binaryDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprint("talos-manager-e2e-", os.Getpid()))
}

func TestMain(m *testing.M) {
	code := m.Run()
	os.RemoveAll(binaryDir())
	os.Exit(code)
}

func binaryPath(t *testing.T) string {
	t.Helper()
	tier.Integration(t, tier.Slow)
	path, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// gcSetting passes GOGC of the Makefile on to programs that get a minimal environment.
func gcSetting() string { return "GOGC=" + os.Getenv("GOGC") }

// managerProcess is talos-manager running as a separate process.
type managerProcess struct {
	t      *testing.T
	args   []string
	env    []string
	url    string
	client *client.Client
	token  string // for commands

	mu      sync.Mutex
	process *exec.Cmd
	ended   chan struct{}
	out     syncBuffer
}

// syncBuffer collects a process's output, which is shown if the test fails.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text.Reset()
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// newSimulatedManager prepares `talos-manager serve` against a simulated Hetzner on real sockets. env overrides the defaults.
func newSimulatedManager(t *testing.T, l *lab, env ...string) *managerProcess {
	t.Helper()
	return newManagerProcess(t, slices.Concat(l.managerEnv(), startRefusingProxy(t), env)...)
}

// newManagerProcess prepares `talos-manager serve` with an empty database, without starting it.
func newManagerProcess(t *testing.T, env ...string) *managerProcess {
	t.Helper()
	addr := freeport.Address(t)
	p := &managerProcess{t: t, args: []string{"serve"}, url: "http://" + addr, env: append(os.Environ(), append([]string{
		"LISTEN=" + addr, "HOST=http://" + addr, "DATA_DIR=" + filepath.Join(t.TempDir(), "data"), "BASIC_AUTH_PASSWORD=" + password,
	}, env...)...)}
	var err error
	if p.client, err = client.New(client.Options{URL: p.url, Password: password}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.kill()
		if text := p.panicOutput(); text != "" {
			t.Errorf("the manager panicked:\n%s", text)
		}
		if t.Failed() {
			output := strings.Split(p.out.String(), "\n")
			t.Logf("%s said last:\n%s", p.url, strings.Join(output[max(0, len(output)-20):], "\n"))
		}
	})
	return p
}

// panicOutput returns the beginning of the first panic that the process has printed, recovered or not, or "".
func (p *managerProcess) panicOutput() string {
	out := p.out.String()
	for _, mark := range []string{"recovered a panic", "\npanic: ", "\nfatal error: "} {
		if i := strings.Index(out, mark); i >= 0 {
			return out[i:min(len(out), i+4000)]
		}
	}
	return ""
}

// launch starts the process without waiting for it.
func (p *managerProcess) launch() {
	p.t.Helper()
	cmd := exec.Command(binaryPath(p.t), p.args...)
	cmd.Env = p.env
	cmd.Stdout, cmd.Stderr = &p.out, &p.out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		cmd.Wait() //nolint:errcheck // how it ended is in its state
		close(ended)
	}()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.process, p.ended = cmd, ended
}

// start starts the process and waits for its first response.
func (p *managerProcess) start() {
	p.t.Helper()
	p.launch()
	p.waitForAPI()
}

func (p *managerProcess) waitForAPI() {
	p.t.Helper()
	eventually(p.t, p.url+" answers", func() bool {
		select {
		case <-p.ended:
			p.t.Fatalf("it ended:\n%s", p.out.String())
		default:
		}
		_, err := p.client.Version(p.t.Context())
		return err == nil
	})
	if p.token != "" {
		return
	}
	created, err := p.client.CreateToken(p.t.Context(), client.NewToken{Name: "shell-" + p.url[strings.LastIndex(p.url, ":")+1:]})
	if err != nil {
		p.t.Fatal(err)
	}
	p.token = created.Token
}

func (p *managerProcess) kill() { p.signalAndWait(syscall.SIGKILL) }

func (p *managerProcess) signalAndWait(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.process == nil {
		return
	}
	p.process.Process.Signal(s) //nolint:errcheck // it may have ended already
	select {
	case <-p.ended:
	case <-time.After(20 * time.Second):
		p.process.Process.Kill() //nolint:errcheck
		p.t.Errorf("%s did not end at %s", p.url, s)
	}
	p.process = nil
}

// run runs a CLI command against this manager.
func (p *managerProcess) run(args ...string) (stdout, stderr string, code int) {
	p.t.Helper()
	return p.runWithTimeout(waitTimeout, args...)
}

func (p *managerProcess) runWithTimeout(d time.Duration, args ...string) (stdout, stderr string, code int) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	cmd := exec.CommandContext(ctx, binaryPath(p.t), args...)
	cmd.Env = append(os.Environ(), "TALOS_MANAGER_URL="+p.url, "TALOS_MANAGER_TOKEN="+p.token)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		p.t.Fatalf("talos-manager %s: %v", strings.Join(args, " "), err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// eventually polls until cond is true.
func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %s in vain: %s", waitTimeout, what)
		}
	}
}
