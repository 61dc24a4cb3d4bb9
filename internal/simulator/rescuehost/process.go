package rescuehost

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strconv"
	"sync"

	"mvdan.cc/sh/v3/interp"
)

// process is a shell or a background job. It exists to hold file descriptors: start.sh takes a lock on one, and the job
// that inherits it holds the lock until it ends.
type process struct {
	id             int
	descriptors    map[string]*descriptor // by number
	releaseSession func()                 // lets the session of a job close
}

// descriptor is an open file that processes share. A lock belongs to it, as with flock(2).
type descriptor struct {
	path string
	refs int
}

// processTable holds the processes and file locks of one boot. Its mutex also guards their descriptors.
type processTable struct {
	mu     sync.Mutex
	lastID int
	byID   map[int]*process
	locks  map[string]*descriptor // by path
}

// start returns a new process with the descriptors of parent, which may be nil.
func (t *processTable) start(parent *process) *process {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byID == nil {
		t.byID, t.locks = map[int]*process{}, map[string]*descriptor{}
	}

	t.lastID++
	p := &process{id: t.lastID, descriptors: map[string]*descriptor{}, releaseSession: func() {}}
	if parent != nil {
		maps.Copy(p.descriptors, parent.descriptors)
	}
	for _, d := range p.descriptors {
		d.refs++
	}
	t.byID[p.id] = p
	return p
}

// exit removes a process and closes its descriptors.
func (t *processTable) exit(p *process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, p.id)
	for number := range p.descriptors {
		t.closeLocked(p, number)
	}
}

// find returns the running process with the id, or nil.
func (t *processTable) find(id string) *process {
	n, _ := strconv.Atoi(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[n]
}

func (t *processTable) open(p *process, number, path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closeLocked(p, number)
	p.descriptors[number] = &descriptor{path: path, refs: 1}
}

func (t *processTable) closeLocked(p *process, number string) {
	d := p.descriptors[number]
	if d == nil {
		return
	}
	delete(p.descriptors, number)
	if d.refs--; d.refs == 0 && t.locks[d.path] == d {
		delete(t.locks, d.path)
	}
}

// tryLock takes the exclusive lock on the file behind a descriptor, and returns flock's error if it cannot.
func (t *processTable) tryLock(p *process, number string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := p.descriptors[number]
	if d == nil {
		return failf(65, "%s: Bad file descriptor", number)
	}
	if owner := t.locks[d.path]; owner != nil && owner != d {
		return exitWith(1)
	}
	t.locks[d.path] = d
	return nil
}

// currentProcess returns the background job in which a command runs, or else the shell's own process.
func (sh *shell) currentProcess(hc interp.HandlerContext) *process {
	if job := sh.host.processes.find(hc.Env.Get("__job").Str); job != nil {
		return job
	}
	return sh.process
}

// runProcessCommand runs a command that parseScript inserted, and returns a builtin to run in its place. A job learns
// its process from a shell variable, which the interpreter copies when it starts the job.
func (sh *shell) runProcessCommand(hc interp.HandlerContext, args []string) []string {
	table, p := &sh.host.processes, sh.currentProcess(hc)
	switch {
	case args[0] == "__fork":
		job := table.start(p)
		sh.session.jobs.Add(1)
		job.releaseSession = sync.OnceFunc(sh.session.jobs.Done)
		context.AfterFunc(sh.ctx, job.releaseSession) // a job that is killed never reaches __exit
		return []string{"eval", fmt.Sprintf("__forked=%d", job.id)}
	case args[0] == "__start":
		_, hasStdout := hc.Stdout.(*sessionOutput)
		_, hasStderr := hc.Stderr.(*sessionOutput)
		if job := table.find(hc.Env.Get("__forked").Str); job != nil && !hasStdout && !hasStderr {
			job.releaseSession()
		}
		return []string{"eval", "__job=$__forked"}
	case args[0] == "__exit" && p != sh.process:
		table.exit(p)
		p.releaseSession()
	case args[0] == "__open" && len(args) == 3:
		name := absPath(hc.Dir, args[2])
		if _, err := sh.host.open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC); err != nil {
			fmt.Fprintf(hc.Stderr, "bash: %s: %s\n", args[2], strerror(err))
			return []string{"false"}
		}
		table.open(p, args[1], name)
	}
	return []string{"true"}
}
