package cli

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"
)

// workerCount is the size of the worker pool. Further commands wait; a script runs three at a time at most.
const workerCount = 6

// workerPool holds long-lived processes that run the scripts' commands, each command with its own environment, directory and
// files. A fast-starting talos-manager stub in dir forwards to them: see testdata/kept.
type workerPool struct {
	dir      string
	programs []*exec.Cmd
}

func (p *workerPool) socket() string { return filepath.Join(p.dir, "socket") }

// useWorkerPool puts the fast-starting stub on the script's PATH.
func useWorkerPool(env *testscript.Env) error {
	k, err := startWorkerPool()
	if err == nil {
		env.Vars = append(env.Vars, "KEPT="+k.socket(), "PATH="+k.dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	}
	return err
}

var startWorkerPool = sync.OnceValues(func() (*workerPool, error) {
	dir, err := os.MkdirTemp("", "kept")
	if err != nil {
		return nil, err
	}
	k := &workerPool{dir: dir}
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", filepath.Join(dir, "talos-manager"), "testdata/kept/main.go")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: k.socket(), Net: "unixpacket"})
	if err != nil {
		return nil, err
	}
	door, err := l.File()
	if err != nil {
		return nil, err
	}

	for range workerCount {
		program := exec.Command("talos-manager")
		program.Env = append(os.Environ(), "KEPT_DIR="+dir, "TZ=UTC")
		program.ExtraFiles, program.Stderr = []*os.File{door}, os.Stderr
		if _, err := program.StdinPipe(); err != nil { // it exits when we do
			return nil, err
		}
		if err := program.Start(); err != nil {
			return nil, err
		}
		k.programs = append(k.programs, program)
	}
	return k, nil
})

// runWorker runs forwarded commands until its stdin is closed.
func runWorker(dir string) {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = os.RemoveAll(dir)
		os.Exit(0)
	}()
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // a command's interrupt must not end the worker
	l, err := net.FileListener(os.NewFile(3, "door"))
	if err != nil {
		panic(err)
	}
	for {
		conn, err := l.Accept()
		if err != nil {
			panic(err)
		}
		if err := runForwardedCommand(conn.(*net.UnixConn)); err != nil {
			panic(err)
		}
	}
}

func runForwardedCommand(conn *net.UnixConn) error {
	defer conn.Close()
	text, rights := make([]byte, 1<<18), make([]byte, 64)
	n, m, _, _, err := conn.ReadMsgUnix(text, rights)
	if err != nil {
		return nil // the stub exited before it sent a command
	}
	messages, err := syscall.ParseSocketControlMessage(rights[:m])
	if err != nil {
		return err
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return err
	}

	words := strings.Split(string(text[:n]), "\x00")
	count, err := strconv.Atoi(words[1])
	if err != nil {
		return err
	}
	os.Clearenv()
	for _, v := range words[2+count:] {
		name, value, _ := strings.Cut(v, "=")
		os.Setenv(name, value)
	}
	if err := os.Chdir(words[0]); err != nil {
		return err
	}

	var done atomic.Bool
	go func() { // the stub may be interrupted, as by Ctrl-C
		if n, _ := conn.Read(make([]byte, 1)); n <= 0 && !done.Load() {
			_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
		}
	}()
	files := []*os.File{os.NewFile(uintptr(fds[0]), "stdin"), os.NewFile(uintptr(fds[1]), "stdout"), os.NewFile(uintptr(fds[2]), "stderr")}
	code := Run("v0.9.0", words[2:2+count], files[0], files[1], files[2])
	http.DefaultClient.CloseIdleConnections()
	for _, f := range files {
		f.Close()
	}
	done.Store(true)
	_, _ = conn.Write([]byte{byte(code)})
	return nil
}
