package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// errPortTaken means that another process took a port after it was found free.
var errPortTaken = errors.New("its port is in use")

// process is a program running in the workspace.
type process struct {
	name  string
	pid   int
	log   string
	ended chan struct{} // closed on exit
	err   error         // set after exit
	kill  func()
}

// startProcess starts a program that dies with this process.
func (w *Workspace) startProcess(name, path string, args ...string) (*process, error) {
	log, err := os.OpenFile(w.path(name+".log"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, wrapDiskError(w.dir, err)
	}
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.runDir, log, log
	cmd.Env = []string{"HOME=" + w.runDir, "TMPDIR=" + w.runDir} // inherit nothing: etcd reads settings from the environment, and all programs would use its proxies
	killWithParent(cmd)

	p, started := &process{name: name, log: log.Name(), ended: make(chan struct{})}, make(chan error)
	go func() {
		defer close(p.ended)
		defer log.Close()
		runtime.LockOSThread() // Linux kills the child when the starting thread exits
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, startError(w.dir, name, err)
	}
	p.pid = cmd.Process.Pid
	p.kill = func() { _ = cmd.Process.Kill() }
	return p, nil
}

// stop kills the process, which has no data to save, and waits for it.
func (p *process) stop() {
	p.kill()
	<-p.ended
}

func startError(dir, name string, err error) error {
	hint := "try it on another machine"
	if errors.Is(err, fs.ErrPermission) {
		hint = "if binaries cannot run in " + dir + ", set --cache-dir to a directory on another disk"
	}
	return fleet.Errorf(fleet.Unavailable, "%s does not run on this machine: %w", name, err).WithHint("%s", hint)
}

// wait waits for the process to exit, and kills it if ctx ends.
func (p *process) wait(ctx context.Context, dir string) error {
	select {
	case <-ctx.Done():
		p.stop()
		return context.Cause(ctx)
	case <-p.ended:
	}
	if p.err == nil {
		return nil
	}
	return p.exitError(dir)
}

// exitError explains an unexpected exit.
func (p *process) exitError(dir string) error {
	text, _ := os.ReadFile(p.log)
	var exit *exec.ExitError
	switch {
	case bytes.Contains(text, []byte("address already in use")):
		return fmt.Errorf("%s: %w", p.name, errPortTaken)
	case bytes.Contains(text, []byte("no space left on device")), bytes.Contains(text, []byte("disk quota exceeded")):
		return diskFullError(dir)
	case errors.As(p.err, &exit) && wasSignalled(exit):
		return fleet.Errorf(fleet.Exhausted, "%s was killed on this machine", p.name).WithHint("a restore test needs 1 GB of memory: free some, or use another machine")
	}
	return fleet.Errorf(fleet.Invalid, "%s failed to start from the backup: %s", p.name, lastLine(text)).WithHint("take another backup and test it")
}

func wasSignalled(exit *exec.ExitError) bool {
	s, ok := exit.Sys().(syscall.WaitStatus)
	return ok && s.Signaled()
}

// lastLine returns the last line of a program's output, truncated.
func lastLine(text []byte) string {
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	last := lines[len(lines)-1]
	return last[:min(len(last), 500)]
}
