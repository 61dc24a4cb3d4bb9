package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// calls are those to nodes that take longer than a step may: they go on while their operation waits. They end with the program, so whoever makes
// one can make it again, or has a record of it.
type calls struct {
	mu  sync.Mutex
	all map[string]*call
}

type call struct {
	over   bool
	answer string
	err    error
}

// longestCall is how long a node may take to fetch an image, or to install it.
const longestCall = 20 * time.Minute

// make begins a call, unless it is under way. When it is over, it gives the answer once.
func (c *calls) make(ctx context.Context, key string, do func(context.Context) (string, error)) (answer string, over bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch made := c.all[key]; {
	case made != nil && made.over:
		delete(c.all, key)
		return made.answer, true, made.err
	case made != nil:
		return "", false, nil
	case c.all == nil:
		c.all = map[string]*call{}
	}

	made := &call{}
	c.all[key] = made
	goOn(ctx, func(ctx context.Context) {
		answer, err := do(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		made.answer, made.err, made.over = answer, err, true
	})
	return "", false, nil
}

// tryOf names what a step does since it began, or since a person had it tried again. A call of an earlier try goes on, and its answer is about what
// was wanted then.
func tryOf(run *workflow.Run) string {
	return fmt.Sprintf("%s %d", run.ID(), run.StepStarted().UnixMilli())
}

// goOn does something that does not end with the step that began it.
func goOn(ctx context.Context, do func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestCall)
	go func() {
		defer cancel()
		do(ctx)
	}()
}

// withNode makes a call to the node of a server.
func (o *Operations) withNode(s fleet.Server, do func(context.Context, *talos.Node) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		node, err := o.Connect(ctx, s)
		if err != nil {
			return "", err
		}
		defer node.Close()
		return do(ctx, node)
	}
}

// installer is what is known of the last installer that worked on a node.
type installer struct {
	Operation string    `json:"operation"` // that has begun it
	Boot      string    `json:"boot"`      // id of the boot in which it works; the next one runs what it has installed
	Version   string    `json:"version"`
	Image     string    `json:"image"`
	Begun     time.Time `json:"begun"`
	Ended     time.Time `json:"ended,omitzero"` // zero: it works, or nobody has heard its end
	Problem   string    `json:"problem,omitempty"`
	Untouched bool      `json:"untouched,omitempty"` // it has written nothing
	Said      []string  `json:"said,omitempty"`
}

func (i *installer) over() bool { return !i.Ended.IsZero() }

// installerOn reads what is known of the installer of a server. It outlives its operation: nobody may install a second time in the same boot.
func (o *Operations) installerOn(ctx context.Context, s fleet.Server) (i installer, err error) {
	text, err := o.Store.Setting(ctx, installerKey(s))
	if err != nil || text == "" {
		return i, err
	}
	return i, json.Unmarshal([]byte(text), &i)
}

// armed is the Talos that a node runs from its next boot on, "" if that is the one that it runs.
func (o *Operations) armed(ctx context.Context, s fleet.Server) (version string, err error) {
	i, err := o.installerOn(ctx, s)
	if err != nil || i.Boot == "" || i.Untouched {
		return "", err
	}
	if boot, err := o.BootID(ctx, s); err != nil || boot != i.Boot {
		return "", nil // it has rebooted since, or nobody can say
	}
	return i.Version, nil
}

func (o *Operations) noteInstaller(ctx context.Context, s fleet.Server, i installer) error {
	text, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return o.Store.SetSetting(ctx, installerKey(s), string(text))
}

// installedWell notes that what was installed last runs: whatever an installer before it has left is gone.
func (o *Operations) installedWell(ctx context.Context, s fleet.Server, version string) error {
	i, err := o.installerOn(ctx, s)
	if err != nil || i.Boot == "" || i.over() && i.Problem == "" {
		return err
	}
	i.Version, i.Ended, i.Problem = version, o.Now(), ""
	return o.noteInstaller(ctx, s, i)
}

func installerKey(s fleet.Server) string { return "installer." + s.ID }

// runInstaller installs, and writes down how that ended. Where nobody heard that, it says nothing: the installer may work on.
func (o *Operations) runInstaller(ctx context.Context, s fleet.Server, i installer) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	err = node.Install(ctx, i.Image, func(line string) { i.Said = append(i.Said[max(0, len(i.Said)-mostSaid):], line) })
	if fleet.KindOf(err) == fleet.Unavailable {
		return err
	}
	i.Ended = o.Now()
	if err != nil {
		ran, began := errors.AsType[*talos.InstallError](err)
		i.Problem, i.Untouched = talos.ErrorText(err), !began || ran.Untouched()
	}
	return o.noteInstaller(ctx, s, i)
}

// mostSaid is how many lines of an installer are kept, and one more.
const mostSaid = 20
