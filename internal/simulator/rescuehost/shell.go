package rescuehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
)

// shell is one run of bash. Its handlers connect the interpreter to the host's tools and file system.
type shell struct {
	ctx            context.Context
	host           *Host
	session        *session
	process        *process
	env            []string
	dir            string
	stdin          io.Reader
	stdout, stderr io.Writer
}

// runScript runs a script with name as $0, and returns its exit status.
func (sh *shell) runScript(name, text string, args ...string) int {
	script, err := parseScript(name, text)
	if err != nil {
		fmt.Fprintf(sh.stderr, "bash: %v\n", err)
		return 2
	}
	runner, err := sh.newRunner(args)
	if err == nil {
		err = runner.Run(sh.ctx, script)
	}
	return sh.exitStatus(err)
}

// exitStatus converts the interpreter's result to an exit status, and prints errors that have none.
func (sh *shell) exitStatus(err error) int {
	if status, ok := errors.AsType[interp.ExitStatus](err); ok || err == nil {
		return int(status)
	}
	if sh.ctx.Err() != nil {
		return statusKilled
	}
	fmt.Fprintf(sh.stderr, "bash: %v\n", err)
	return 1
}

func (sh *shell) newRunner(args []string) (*interp.Runner, error) {
	files := sh.host.fs
	runner, err := interp.New(
		interp.Env(expand.ListEnviron(sh.env...)),
		interp.Dir("/"),
		interp.StdIO(sh.stdin, sh.stdout, sh.stderr),
		interp.Params(append([]string{"--"}, args...)...),
		interp.CallHandler(sh.interceptCall),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc { return sh.runTool }),
		interp.OpenHandler(sh.openRedirection),
		interp.ReadDirHandler2(func(_ context.Context, name string) ([]fs.DirEntry, error) { return files.readDir(name) }),
		interp.StatHandler(func(_ context.Context, name string, _ bool) (fs.FileInfo, error) { return files.stat(name) }),
		interp.AccessHandler(func(_ context.Context, name string, _ interp.AccessMode) error {
			_, err := files.stat(name)
			return err
		}),
	)
	if err != nil {
		return nil, err
	}
	runner.Dir = sh.dir // interp.Dir would look for it in the real file system
	return runner, nil
}

// interceptCall sees every simple command before it runs, and returns the command to run in its place. It lets through
// only the builtins that our scripts use: several others would read the real file system.
func (sh *shell) interceptCall(ctx context.Context, args []string) ([]string, error) {
	hc := interp.HandlerCtx(ctx)
	switch args[0] {
	case ":", "[", "break", "cd", "continue", "exit", "false", "read", "return", "set", "shift", "test", "trap", "true":
		return args, nil
	case "echo", "printf":
		if out, ok := hc.Stdout.(*sessionOutput); ok && out.broken.Load() {
			return []string{"exit", fmt.Sprint(statusBrokenPipe)}, nil
		}
		return args, nil
	case "umask": // files have no permissions here
		return []string{"true"}, nil
	case "command":
		if len(args) == 3 && args[1] == "-v" {
			return []string{"which", args[2]}, nil
		}
	case "__fork", "__start", "__exit", "__open":
		return sh.runProcessCommand(hc, args), nil
	}

	if interp.IsBuiltin(args[0]) {
		fmt.Fprintf(hc.Stderr, "bash: %s: not simulated\n", args[0])
		return []string{"eval", "(exit 127)"}, nil
	}
	return args, nil
}

// runTool runs a command that is neither a builtin nor a function.
func (sh *shell) runTool(ctx context.Context, args []string) error {
	hc := interp.HandlerCtx(ctx)
	c := call{
		ctx: ctx, host: sh.host, session: sh.session, process: sh.currentProcess(hc),
		env: exportedVariables(hc.Env), dir: hc.Dir, stdin: hc.Stdin, stdout: hc.Stdout, stderr: hc.Stderr,
	}
	if c.stdin == nil {
		c.stdin = strings.NewReader("")
	}
	if status := c.run(args); status != 0 {
		return interp.ExitStatus(status)
	}
	return nil
}

// exportedVariables returns the environment of a command. It leaves out TMPDIR, where the interpreter of a child shell
// would create real named pipes.
func exportedVariables(env expand.Environ) []string {
	var all []string
	for name, v := range env.Each {
		if v.Exported && v.Kind == expand.String && name != "TMPDIR" {
			all = append(all, name+"="+v.Str)
		}
	}
	return all
}

// openRedirection opens the file of a redirection. Input comes through a pipe, because the interpreter needs an *os.File.
func (sh *shell) openRedirection(ctx context.Context, name string, flag int, _ os.FileMode) (io.ReadWriteCloser, error) {
	f, err := sh.host.open(absPath(interp.HandlerCtx(ctx).Dir, name), flag)
	if err != nil {
		return nil, &os.PathError{Op: "bash", Path: name, Err: errors.New(strerror(err))}
	}
	if flag&os.O_WRONLY != 0 {
		return f, nil
	}

	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	go func() {
		_, _ = copyBuffered(w, f)
		_ = w.Close()
	}()
	return r, nil
}

func absPath(dir, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(dir, name)
}
