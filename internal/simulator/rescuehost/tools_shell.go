package rescuehost

import (
	"context"
	"io"
	"os"
	"strings"
	"time"
)

// runBash runs a command string, its input, or a script file.
func runBash(c *call) error {
	sh := &shell{
		ctx: c.ctx, host: c.host, session: c.session, process: c.host.processes.start(c.process),
		env: c.env, dir: c.dir, stdin: c.stdin, stdout: c.stdout, stderr: c.stderr,
	}
	defer c.host.processes.exit(sh.process)

	switch {
	case c.argsMatch("-c *"):
		return exitWith(sh.runScript("bash", c.args[1]))
	case len(c.args) >= 2 && c.args[0] == "-s" && c.args[1] == "--":
		script, err := io.ReadAll(c.stdin)
		if err != nil {
			return err
		}
		return exitWith(sh.runScript("bash", string(script), c.args[2:]...))
	case c.startsWithOperand():
		script, err := c.host.fs.readFile(c.abs(c.args[0]))
		if err != nil {
			return fileError(127, c.args[0], err)
		}
		return exitWith(sh.runScript(c.args[0], string(script), c.args[1:]...))
	}
	return c.unsupported()
}

func (c *call) startsWithOperand() bool { return len(c.args) > 0 && !strings.HasPrefix(c.args[0], "-") }

// runDetached implements nohup and setsid. Both only run their command, because nothing here sends signals.
func runDetached(c *call) error {
	if !c.startsWithOperand() {
		return c.unsupported()
	}
	return exitWith(c.run(c.args))
}

// parseSeconds parses a duration such as 60 or 0.05.
func parseSeconds(s string) (time.Duration, error) { return time.ParseDuration(s + "s") }

// runSleep sleeps in the world's time.
func runSleep(c *call) error {
	d, err := parseSeconds(strings.Join(c.args, " "))
	if err != nil || !c.argsMatch("*") {
		return c.unsupported()
	}
	c.host.world.Sleep(c.ctx, d)
	return c.ctx.Err()
}

func runTimeout(c *call) error {
	if len(c.args) < 2 {
		return c.unsupported()
	}
	d, err := parseSeconds(c.args[0])
	if err != nil || d <= 0 {
		return c.unsupported()
	}

	ctx, cancel := context.WithTimeout(c.ctx, c.host.realTimeout(d))
	defer cancel()
	child := *c
	child.ctx = ctx
	status := child.run(c.args[1:])
	if status == statusKilled && ctx.Err() != nil {
		status = 124
	}
	return exitWith(status)
}

// runFlock takes the lock of an open descriptor without waiting, or tests whether the lock of a file is free.
func runFlock(c *call) error {
	table := &c.host.processes
	if c.argsMatch("-n *") {
		return table.tryLock(c.process, c.args[1])
	}
	if !c.argsMatch("-n * true") {
		return c.unsupported()
	}

	name := c.abs(c.args[1])
	if _, err := c.host.open(name, os.O_CREATE); err != nil {
		return fileError(66, "cannot open lock file "+c.args[1], err)
	}
	p := table.start(nil)
	defer table.exit(p)
	table.open(p, "3", name)
	return table.tryLock(p, "3")
}

// runWhich also answers "command -v".
func runWhich(c *call) error {
	if !c.argsMatch("*") {
		return c.unsupported()
	}
	if c.host.tools[c.args[0]] == nil {
		return exitWith(1)
	}
	return c.printf("/usr/bin/%s\n", c.args[0])
}
