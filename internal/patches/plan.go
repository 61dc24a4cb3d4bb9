package patches

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Change is what somebody may want to change: all of it at once. Nothing is written.
type Change struct {
	Layers  []LayerChange // new contents of layers
	Publish []LayerRef    // drafts
	Servers []ServerChange
	Cluster *fleet.Cluster // a record as it would be
	// NextInstall and Modernise are those of Save.
	NextInstall, Modernise bool
}

// LayerChange gives a layer new contents.
type LayerChange struct {
	LayerRef
	Contents fleet.Contents
}

// Running reads the machine config that a node runs now, from the node. An error means that it cannot be asked.
type Running func(ctx context.Context, s fleet.Server) ([]byte, error)

// PlanOptions say what a plan looks at.
type PlanOptions struct {
	// Servers are those to look at, by name or id; none: all that the change touches, and with no change, all that
	// belong to a cluster.
	Servers []string
	// Running compares with what nodes run instead of what the records gave them so far; nil: the records.
	Running Running
}

// From is what a plan compares with.
type From string

// What a plan compares with.
const (
	FromRecords From = "records" // what the records give the server now
	FromRunning From = "running" // what the node runs
	FromNothing From = "nothing" // the server has no config so far
)

// Plan is what a change does to machine configs. It holds no secrets.
type Plan struct {
	Groups    []PlanGroup   // servers whose configs change; those with the same change together, the most servers first
	Unchanged []PlanServer  // by name
	Broken    []BrokenGroup // their configs could not be made: a save would be refused
	Silent    []BrokenGroup // nodes that could not be asked what they run, and why: compared with the records instead
	Warnings  []BrokenGroup // what speaks against the configs, though a save is not refused for it
	Refusal   error         // why a save of this change would be refused; nil if it would not
}

// Reboots counts the nodes that an apply would reboot: Talos takes their change only with a reboot, or it takes effect only after one.
func (p Plan) Reboots() (n int) {
	for _, g := range p.Groups {
		for _, s := range g.Servers {
			if s.Node && g.Verdict != nil && g.Verdict.NeedsReboot() {
				n++
			}
		}
	}
	return n
}

// PlanServer is a server of a plan.
type PlanServer struct {
	ID   string `json:"ID"`
	Name string `json:"Name"`
	Node bool   `json:"Node"` // it runs as a node now
	Note string `json:"Note"` // what follows from its assignment, ""
}

// PlanGroup are servers whose configs change in the same way.
type PlanGroup struct {
	Servers []PlanServer     `json:"Servers"`
	From    From             `json:"From"`
	Diff    *diff.Diff       `json:"Diff"`
	Verdict *diff.Prediction `json:"Verdict"` // what a node does when the change is applied; nil where there was nothing before
}

// Plan says what a change would do to the machine configs of servers.
func (ls *Layers) Plan(ctx context.Context, c Change, o PlanOptions) (Plan, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return Plan{}, err
	}
	t, err := ls.tryChange(ctx, now, c)
	if err != nil {
		return Plan{}, err
	}

	var refusal error
	if !c.nothing() {
		refusal = t.Check(ctx)
	}
	if refusal != nil && fleet.KindOf(refusal) != fleet.Invalid {
		return Plan{}, refusal
	}

	if len(c.Layers) == 1 {
		refusal = ls.wayOn(ctx, refusal, Save{NextInstall: c.NextInstall, Modernise: c.Modernise}, ls.tryLayer(ctx, c.Layers[0].LayerRef, c.Layers[0].Contents))
	}
	if len(c.Servers) == 1 {
		refusal = ls.WayToAssign(ctx, refusal, c.Servers[0])
	}

	if err := t.choose(ctx, c, o); err != nil {
		return Plan{}, err
	}
	all := t.compareAll(ctx, o.Running)
	if err := ctx.Err(); err != nil {
		return Plan{}, err
	}

	p, err := assemble(t, all)
	p.Refusal, p.Warnings = refusal, append(p.Warnings, t.unusedWarnings(ctx)...)
	return p, err
}

func (c *Change) nothing() bool {
	return len(c.Layers) == 0 && len(c.Publish) == 0 && len(c.Servers) == 0 && c.Cluster == nil
}

// tryChange puts everything that is to change into a trial.
func (ls *Layers) tryChange(ctx context.Context, now *snapshot, c Change) (*Trial, error) {
	t := ls.try(now, "this change")
	t.nextInstall = c.NextInstall
	for _, l := range c.Layers {
		of, err := ls.find(ctx, now, l.LayerRef)
		if err != nil {
			return nil, err
		}
		old := now.Layer(of.scope, of.owner)
		draft, _ := now.ContentsOf(old.Draft)
		now.unhide(&l.Contents, old.Contents, draft)
		if c.Modernise {
			l.Contents = l.Contents.Clone()
			if err := ls.rewriteNew(ctx, now, &of, old.Contents, &l.Contents); err != nil {
				return nil, err
			}
		}
		t.setLayer(of, l.Contents)
		if err := checkContents(&of, &l.Contents); err != nil {
			return nil, t.hideAll(err)
		}
	}

	for _, ref := range c.Publish {
		of, _, contents, err := ls.draft(ctx, now, ref, "")
		if err != nil {
			return nil, err
		}
		t.setLayer(of, contents)
	}

	if c.Cluster != nil {
		if err := t.changeCluster(ctx, *c.Cluster); err != nil {
			return nil, err
		}
	}

	for _, s := range c.Servers {
		if !s.Is.Assignment.Assigned() {
			continue // it has no config any more
		}
		if _, _, err := t.assign(ctx, s); err != nil {
			return nil, err
		}
	}
	return t, t.touch(ctx)
}

// choose limits a trial to the servers that were asked for.
func (t *Trial) choose(ctx context.Context, c Change, o PlanOptions) error {
	if len(o.Servers) == 0 && !c.nothing() {
		return nil
	}
	touched := map[string]tried{}
	for _, s := range t.servers {
		touched[s.was.ID] = s
	}

	t.servers, t.at = nil, map[string]int{}
	if len(o.Servers) == 0 {
		all, err := t.by.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
		t.add(all, every)
		return err
	}

	for _, ref := range o.Servers {
		s, err := t.by.Store.Server(ctx, ref)
		if err != nil {
			return err
		}
		if _, ok := touched[s.ID]; !ok {
			touched[s.ID] = tried{&s, &s}
		}
		t.set(touched[s.ID])
	}

	return nil
}

// compared is what a plan says of one server.
type compared struct {
	server  PlanServer
	from    From
	diff    *diff.Diff
	verdict *diff.Prediction
	silent  error // why the node could not be asked
	broken  error
	against []error
}

// compareAll makes the configs as they are and as they would be, and compares them, on all cores.
func (t *Trial) compareAll(ctx context.Context, running Running) []compared {
	out := make([]compared, len(t.servers))
	asked := t.ask(ctx, running)
	each(len(t.servers), func(i int) {
		if ctx.Err() != nil {
			return
		}
		s := t.servers[i]
		out[i] = t.compare(ctx, s, asked[s.was.ID])
		out[i].server = PlanServer{ID: s.was.ID, Name: s.was.Name, Node: s.was.IsNode()}
		if s.is.Assignment != s.was.Assignment {
			out[i].server.Note = s.is.NodeNameWarning()
		}
	})
	return out
}

// answer is what a node said that it runs.
type answer struct {
	config []byte
	err    error
}

// askedAtOnce is how many nodes are asked at the same time.
const askedAtOnce = 32

// ask asks the nodes what they run, some at once: they answer when they like.
func (t *Trial) ask(ctx context.Context, running Running) map[string]answer {
	all := map[string]answer{}
	if running == nil {
		return all
	}

	var mu sync.Mutex
	var wait sync.WaitGroup
	free := make(chan struct{}, askedAtOnce)
	for _, s := range t.servers {
		if !s.was.IsNode() {
			continue
		}
		free <- struct{}{}
		wait.Go(func() {
			defer func() { <-free }()
			var a answer
			a.config, a.err = running(ctx, *s.was)
			mu.Lock()
			defer mu.Unlock()
			all[s.was.ID] = a
		})
	}
	wait.Wait()

	return all
}

func (t *Trial) compare(ctx context.Context, s tried, node answer) (c compared) {
	after := t.after.judge(ctx, t.by.Renderer, s.is)
	if after.err != nil {
		return compared{broken: after.err}
	}
	if err := t.newRefusal(ctx, s, after.refusals); err != nil {
		return compared{broken: err}
	}

	before, from := t.compareWith(ctx, s, node)
	c.from, c.silent, c.against = from, node.err, after.objections()
	if from == FromRunning {
		if after.YAML, c.broken = diff.PreserveInstall(before, after.YAML, after.Input.Variables["hostname"]); c.broken != nil {
			return c
		}
	}
	if c.diff, c.broken = diff.Compare(before, after.YAML, t.by.Renderer.fingerprints); c.broken != nil {
		return c
	}

	redact.Diff(t.redactor(after.Cluster), c.diff)
	if from == FromNothing {
		return c
	}
	if from == FromRunning && !c.diff.Empty() {
		made, err := t.by.Renderer.Cache.Explain(after.Input)
		if err != nil {
			return compared{broken: err}
		}
		sayWho(c.diff, made)
	}
	if from == FromRecords {
		if c.diff.Fatal, c.broken = t.fatal(ctx, s, before, after.YAML); c.broken != nil {
			return c
		}
	} else if !staysNode(s) {
		c.diff.Fatal = "" // it has nothing yet, or will have nothing left
	}

	if c.diff.Fatal != "" && from == FromRecords && !t.nextInstall {
		return compared{broken: deadly(*s.was, c.diff.Fatal)} // as a save would
	}
	c.verdict, c.broken = diff.Predict(c.diff, after.Input.TalosVersion)
	return c
}

// compareWith is what a plan compares with: nothing where the records give nothing that works.
func (t *Trial) compareWith(ctx context.Context, s tried, node answer) ([]byte, From) {
	if node.err == nil && node.config != nil {
		return node.config, FromRunning
	}
	if !s.was.Assignment.Assigned() || s.was.Assignment.Draft {
		return nil, FromNothing
	}
	made, err := t.before.compose(*s.was)
	if err == nil {
		made.YAML, err = t.by.Renderer.render(ctx, made.Input)
	}
	if err != nil {
		return nil, FromNothing
	}
	return made.YAML, FromRecords
}

// assemble puts servers with the same change together.
func assemble(t *Trial, all []compared) (p Plan, err error) {
	groups := map[string]int{}
	var broken, silent, warned findings
	for i, c := range all {
		if c.silent != nil {
			silent.add(t.servers[i], c.silent)
		}
		warned.add(t.servers[i], c.against...)
		switch {
		case c.broken != nil:
			broken.add(t.servers[i], c.broken)
			continue
		case c.diff.Empty() && (c.verdict == nil || len(c.verdict.Outcomes) == 0):
			p.Unchanged = append(p.Unchanged, c.server)
			continue
		}
		g := PlanGroup{From: c.from, Diff: c.diff, Verdict: c.verdict}
		key, err := json.Marshal(g)
		if err != nil {
			return p, err
		}
		k, known := groups[string(key)]
		if !known {
			k = len(p.Groups)
			groups[string(key)], p.Groups = k, append(p.Groups, g)
		}
		p.Groups[k].Servers = append(p.Groups[k].Servers, c.server)
	}

	p.Broken, p.Silent, p.Warnings = broken.group(t), silent.group(t), warned.group(t)
	byName := func(a, b PlanServer) int {
		return cmp.Or(fleet.CompareNames(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	}
	slices.SortFunc(p.Unchanged, byName)

	for _, g := range p.Groups {
		slices.SortFunc(g.Servers, byName)
	}
	slices.SortFunc(p.Groups, func(a, b PlanGroup) int {
		return cmp.Or(cmp.Compare(len(b.Servers), len(a.Servers)), byName(a.Servers[0], b.Servers[0]))
	})
	return p, nil
}

// DiffServers says what the machine configs of two servers differ in.
func (ls *Layers) DiffServers(ctx context.Context, a, b string) (*diff.Diff, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return nil, err
	}
	t := ls.try(now, "")
	var texts [2][]byte
	var clusters [2]fleet.Cluster
	for i, ref := range []string{a, b} {
		s, err := ls.Store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		t.setServer(s, s)
		made, err := now.compose(s)
		if err == nil {
			made.YAML, err = ls.Renderer.render(ctx, made.Input)
		}
		if err != nil {
			return nil, t.hideAll(err)
		}
		texts[i], clusters[i] = made.YAML, made.Cluster
	}

	d, err := diff.Compare(texts[0], texts[1], ls.Renderer.fingerprints)
	if err == nil {
		redact.Diff(t.redactor(clusters[0]), d)
		redact.Diff(t.redactor(clusters[1]), d)
	}
	return d, err
}
