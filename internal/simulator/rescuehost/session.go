package rescuehost

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/crypto/ssh"
	"golang.org/x/term"
	"mvdan.cc/sh/v3/syntax"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// session is an SSH session, which runs one command or one login shell.
type session struct {
	host    *Host
	conn    *ssh.ServerConn
	channel ssh.Channel
	// jobs counts the background jobs that may write to the channel. sshd keeps the channel open until they end.
	jobs sync.WaitGroup
}

// sessionOutput is the stdout or stderr of a session.
type sessionOutput struct {
	io.Writer
	dropConn io.Closer // closed before the first write, to simulate a broken connection; may be nil
	broken   atomic.Bool
}

func (o *sessionOutput) Write(p []byte) (int, error) {
	if o.dropConn != nil {
		_ = o.dropConn.Close()
	}
	n, err := o.Writer.Write(p)
	if err != nil {
		o.broken.Store(true)
	}
	return n, err
}

func (s *session) serve(requests <-chan *ssh.Request) {
	var running sync.WaitGroup
	defer running.Wait()

	started, hasTerminal := false, false
	for r := range requests {
		ok := !started && (r.Type == "pty-req" || r.Type == "exec" || r.Type == "shell")
		_ = r.Reply(ok, nil)
		if !ok {
			continue
		}
		if r.Type == "pty-req" {
			hasTerminal = true
			continue
		}
		started = true
		main := s.mainFuncFor(r, hasTerminal)
		running.Go(func() { s.run(main) })
	}
}

// mainFuncFor returns the function that runs an exec or shell request and returns its exit status.
func (s *session) mainFuncFor(r *ssh.Request, hasTerminal bool) func(*shell) int {
	command := struct{ Text string }{"bash -s --"}
	switch {
	case r.Type == "exec":
		_ = ssh.Unmarshal(r.Payload, &command)
		if onCommand := s.host.options.OnCommand; onCommand != nil {
			onCommand(command.Text)
		}
	case hasTerminal:
		return (*shell).runInteractive
	}
	return func(sh *shell) int { return sh.runScript("bash", command.Text) }
}

// run runs main in a new shell, reports its exit status and closes the channel. If the client disconnects, the shell
// continues until it prints something.
func (s *session) run(main func(*shell) int) {
	h := s.host
	defer s.channel.Close()
	stdout, stderr := &sessionOutput{Writer: s.channel}, &sessionOutput{Writer: s.channel.Stderr()}
	if h.machine.TakeFault(func(f *world.Faults) *int { return &f.SSHDrops }) {
		stdout.dropConn, stderr.dropConn = s.conn, s.conn
		defer s.conn.Close()
	}

	stdin, feed, err := os.Pipe()
	if err != nil {
		return
	}
	h.workers.Go(func() {
		_, _ = io.Copy(struct{ io.Writer }{feed}, s.channel)
		_ = feed.Close()
	})

	process := h.processes.start(nil)
	status := main(&shell{
		ctx: h.ctx, host: h, session: s, process: process, dir: "/root", stdin: stdin, stdout: stdout, stderr: stderr,
		env: []string{"USER=root", "HOME=/root", "PATH=/usr/bin", "UID=0", "EUID=0", "GID=0", "SSH_CONNECTION=" + s.describeConnection()},
	})
	h.processes.exit(process)
	_ = stdin.Close()

	if h.ctx.Err() == nil { // a system that goes down sends no status
		_, _ = s.channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Status uint32 }{uint32(status)}))
		s.jobs.Wait()
	}
}

// describeConnection returns the address and port of the client, and then of the server.
func (s *session) describeConnection() string {
	client, clientPort, _ := net.SplitHostPort(s.conn.RemoteAddr().String())
	server, serverPort, _ := net.SplitHostPort(s.conn.LocalAddr().String())
	return strings.Join([]string{client, clientPort, server, serverPort}, " ")
}

// runInteractive runs a login shell on a terminal, with the message of the day, a prompt and line editing.
func (sh *shell) runInteractive() int {
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{sh.stdin, sh.stdout}, "")
	sh.stdin, sh.stdout, sh.stderr = strings.NewReader(""), terminal, terminal
	runner, err := sh.newRunner(nil)
	if err != nil {
		return sh.exitStatus(err)
	}
	motd, _ := sh.host.fs.readFile("/etc/motd")
	fmt.Fprintf(terminal, "%s\n", motd)

	for {
		terminal.SetPrompt("root@" + sh.host.hostname + " " + strings.Replace(runner.Dir, "/root", "~", 1) + " # ")
		script, err := readStatements(terminal)
		if err == io.EOF || sh.ctx.Err() != nil {
			return 0
		}
		if err != nil {
			fmt.Fprintf(terminal, "bash: %v\n", err)
			continue
		}
		for _, statement := range script.Stmts {
			if status := sh.exitStatus(runner.Run(sh.ctx, statement)); runner.Exited() {
				return status
			}
		}
	}
}

// readStatements reads lines until they form complete statements. It returns io.EOF when the terminal is gone.
func readStatements(terminal *term.Terminal) (*syntax.File, error) {
	for text := ""; ; terminal.SetPrompt("> ") {
		line, err := terminal.ReadLine()
		if err != nil {
			return nil, io.EOF
		}
		text += line + "\n"
		if script, err := parseScript("bash", text); !syntax.IsIncomplete(err) {
			return script, err
		}
	}
}
