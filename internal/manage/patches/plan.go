package patches

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Change is a set of proposed changes that are tried together, without being saved.
type Change struct {
	Layers  []LayerChange // new contents of layers
	Publish []LayerRef    // drafts to publish
	Servers []ServerChange
	Cluster *fleet.Cluster // the proposed cluster record
	// NextInstall and Modernise work as in SaveOptions.
	NextInstall, Modernise bool
}

// LayerChange replaces the contents of a layer.
type LayerChange struct {
	LayerRef
	Contents fleet.Contents
}

// RunningConfigFunc fetches the machine config that a node is running. An error means that the node is unreachable.
type RunningConfigFunc func(ctx context.Context, s fleet.Server) ([]byte, error)

type PlanOptions struct {
	// Servers limits the plan to these servers, by name or ID. The default is all servers that the change affects, or, without a
	// change, all assigned servers.
	Servers []string
	// Running, if set, makes the plan compare with the nodes' running configs instead of the current records.
	Running RunningConfigFunc
}

// Baseline is the config that a plan compares with.
type Baseline string

const (
	FromRecords Baseline = "records" // the config from the current records
	FromRunning Baseline = "running" // the config that the node runs
	FromNothing Baseline = "nothing" // the server has no config yet
)

// Plan describes the effect of a change on machine configs. It contains no secrets.
type Plan struct {
	Groups      []PlanGroup            // changed servers, grouped by identical change, largest group first
	Unchanged   []PlanServer           // by name
	Broken      []BrokenGroup          // configs that fail to render; a save would be rejected
	Unreachable []BrokenGroup          // nodes that did not answer, and were compared with the records instead
	Warnings    []BrokenGroup          // problems that do not block a save
	Upgrades    []fleet.PendingUpgrade // for nodes whose images differ from the settings
	Refusal     error                  // why a save would be rejected; otherwise nil
}

// RebootCount returns the number of nodes that an apply would reboot, because Talos requires it or the change needs it to take effect.
func (p Plan) RebootCount() (n int) {
	for _, g := range p.Groups {
		for _, s := range g.Servers {
			if s.IsNode && g.Prediction != nil && g.Prediction.NeedsReboot() {
				n++
			}
		}
	}
	return n
}

type PlanServer struct {
	ID     string `json:"ID"`
	Name   string `json:"Name"`
	IsNode bool   `json:"Node"` // the server is currently a running node
	Note   string `json:"Note"` // a consequence of its new assignment, if any
}

// PlanGroup is a group of servers whose configs change in the same way.
type PlanGroup struct {
	Servers    []PlanServer     `json:"Servers"`
	From       Baseline         `json:"From"`
	Diff       *diff.Diff       `json:"Diff"`
	Prediction *diff.Prediction `json:"Verdict"` // how a node applies the change; nil if there was no config before
}

// Plan computes the effect of a change on the servers' machine configs, without saving it.
func (ls *Layers) Plan(ctx context.Context, c Change, o PlanOptions) (Plan, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return Plan{}, err
	}
	t, err := ls.trialForChange(ctx, snap, c)
	if err != nil {
		return Plan{}, err
	}

	var refusal error
	if !c.isEmpty() {
		refusal = t.Check(ctx)
	}
	if refusal != nil && fleet.KindOf(refusal) != fleet.Invalid {
		return Plan{}, refusal
	}

	if len(c.Layers) == 1 {
		refusal = ls.suggestOption(ctx, refusal, SaveOptions{NextInstall: c.NextInstall, Modernise: c.Modernise}, ls.layerDryRun(ctx, c.Layers[0].LayerRef, c.Layers[0].Contents))
	}
	if len(c.Servers) == 1 {
		refusal = ls.SuggestAssignOption(ctx, refusal, c.Servers[0])
	}

	if err := t.selectServers(ctx, c, o); err != nil {
		return Plan{}, err
	}
	return t.plan(ctx, refusal, o.Running)
}

// plan compares the machine configs of the trial's servers. refusal is the result of Check.
func (t *Trial) plan(ctx context.Context, refusal error, running RunningConfigFunc) (Plan, error) {
	all := t.compareAll(ctx, running)
	if err := ctx.Err(); err != nil {
		return Plan{}, err
	}

	ofPools, err := t.poolWarnings(ctx)
	if err != nil {
		return Plan{}, err
	}
	p, err := buildPlan(t, all)
	if err == nil {
		p.Upgrades, err = t.pendingUpgrades(ctx, running != nil)
	}
	p.Refusal, p.Warnings = refusal, slices.Concat(p.Warnings, t.warnings, t.exampleWarnings(ctx), ofPools)
	return p, err
}

func (c *Change) isEmpty() bool {
	return len(c.Layers) == 0 && len(c.Publish) == 0 && len(c.Servers) == 0 && c.Cluster == nil
}

// trialForChange returns a trial with all parts of c staged.
func (ls *Layers) trialForChange(ctx context.Context, snap *snapshot, c Change) (*Trial, error) {
	t := ls.newTrial(snap, "this change")
	t.nextInstall = c.NextInstall
	for _, l := range c.Layers {
		layer, err := ls.resolveLayer(ctx, snap, l.LayerRef)
		if err != nil {
			return nil, err
		}
		old := snap.Layer(layer.scope, layer.owner)
		draft, _ := snap.ContentsOf(old.Draft)
		if err := snap.admit(ctx, layer, &l.Contents, old.Contents, draft); err != nil {
			return nil, err
		}
		if c.Modernise {
			l.Contents = l.Contents.Clone()
			if err := ls.moderniseNewPatches(ctx, snap, &layer, old.Contents, &l.Contents); err != nil {
				return nil, err
			}
		}
		t.stageLayer(layer, l.Contents)
		if err := validateContents(&layer, &l.Contents); err != nil {
			return nil, t.redactErrorAll(err)
		}
	}

	for _, ref := range c.Publish {
		layer, _, contents, err := ls.loadDraft(ctx, snap, ref, "")
		if err != nil {
			return nil, err
		}
		t.stageLayer(layer, contents)
	}

	if c.Cluster != nil {
		if err := t.stageClusterChange(ctx, *c.Cluster); err != nil {
			return nil, err
		}
	}

	for _, s := range c.Servers {
		if !s.After.Assignment.Assigned() {
			continue // it no longer has a config
		}
		if _, _, err := t.stageAssignment(ctx, s); err != nil {
			return nil, err
		}
	}
	if err := t.checkSecretUse(ctx); err != nil {
		return nil, err
	}
	return t, t.addAffectedServers(ctx)
}

// selectServers sets the trial's servers according to o.Servers.
func (t *Trial) selectServers(ctx context.Context, c Change, o PlanOptions) error {
	if len(o.Servers) == 0 && !c.isEmpty() {
		return nil
	}
	touched := lists.KeyBy(t.servers, func(s trialServer) string { return s.before.ID })

	t.servers, t.indexByID = nil, map[string]int{}
	if len(o.Servers) == 0 {
		all, err := t.owner.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
		t.addServers(all, anyServer)
		return err
	}

	for _, ref := range o.Servers {
		s, err := t.owner.Store.Server(ctx, ref)
		if err != nil {
			return err
		}
		if _, ok := touched[s.ID]; !ok {
			touched[s.ID] = trialServer{&s, &s}
		}
		t.putServer(touched[s.ID])
	}

	return nil
}

// serverComparison is a plan's result for one server.
type serverComparison struct {
	server      PlanServer
	from        Baseline
	diff        *diff.Diff
	prediction  *diff.Prediction
	unreachable error // why the node could not be queried
	broken      error
	warnings    []error
}

// compareAll renders and compares the old and new config of every server, on all cores.
func (t *Trial) compareAll(ctx context.Context, running RunningConfigFunc) []serverComparison {
	out := make([]serverComparison, len(t.servers))
	fetched := t.fetchRunning(ctx, running)
	parallelFor(len(t.servers), func(i int) {
		if ctx.Err() != nil {
			return
		}
		s := t.servers[i]
		out[i] = t.compareServer(ctx, s, fetched[s.before.ID])
		out[i].server = PlanServer{ID: s.before.ID, Name: s.before.Name, IsNode: s.before.IsNode()}
		if s.after.Assignment != s.before.Assignment {
			out[i].server.Note = s.after.NodeNameWarning()
		}
	})
	return out
}

// runningConfig is the result of fetching a node's config.
type runningConfig struct {
	config []byte
	err    error
}

const maxConcurrentQueries = 32

// fetchRunning fetches the nodes' running configs concurrently, because nodes may be slow to answer.
func (t *Trial) fetchRunning(ctx context.Context, running RunningConfigFunc) map[string]runningConfig {
	all := map[string]runningConfig{}
	if running == nil {
		return all
	}

	for _, s := range t.servers {
		if s.before.IsImportedOnly() || s.before.IsUnadopted() {
			all[s.before.ID] = runningConfig{err: fleet.Errorf(fleet.Unavailable, "not adopted yet, so the running config is unknown")}
		}
	}

	var mu sync.Mutex
	var wg panics.WaitGroup
	slots := make(chan struct{}, maxConcurrentQueries)
	for _, s := range t.servers {
		if !s.before.IsNode() {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			var result runningConfig
			result.config, result.err = running(ctx, *s.before)
			mu.Lock()
			defer mu.Unlock()
			all[s.before.ID] = result
		})
	}
	wg.Wait()

	return all
}

func (t *Trial) compareServer(ctx context.Context, s trialServer, node runningConfig) (c serverComparison) {
	after := t.after.renderAndCheck(ctx, t.owner.Renderer, s.after)
	if after.err != nil {
		return serverComparison{broken: after.err}
	}
	if err := t.introducedRefusal(ctx, s, after.refusals); err != nil {
		return serverComparison{broken: err}
	}

	before, from := t.baselineFor(ctx, s, node)
	c.from, c.unreachable, c.warnings = from, node.err, after.allWarnings()
	if from == FromNothing && t.bulk {
		c.diff = &diff.Diff{}
		return c
	}
	if from == FromRunning {
		if after.YAML, c.broken = diff.PreserveInstall(before, after.YAML, after.Input.Variables["hostname"]); c.broken != nil {
			return c
		}
	}
	if c.diff, c.broken = diff.Compare(before, after.YAML, t.owner.Renderer.fingerprintKey); c.broken != nil {
		return c
	}

	redact.Diff(t.redactor(after.Cluster), c.diff)
	if from == FromNothing {
		return c
	}
	if from == FromRunning && !c.diff.Empty() {
		explanation, err := t.owner.Renderer.Cache.Explain(after.Input)
		if err != nil {
			return serverComparison{broken: err}
		}
		annotateOrigins(c.diff, explanation)
	}
	if from == FromRecords {
		if c.diff.FatalReason, c.broken = t.volumeLossReason(ctx, s, before, after.YAML); c.broken != nil {
			return c
		}
	} else if !remainsRunningNode(s) {
		c.diff.FatalReason = "" // it has no data yet, or will be wiped anyway
	}

	if c.diff.FatalReason != "" && from == FromRecords && !t.nextInstall {
		return serverComparison{broken: fatalChangeError(*s.before, c.diff.FatalReason)} // a save would fail the same way
	}
	c.prediction, c.broken = diff.Predict(c.diff, after.Input.TalosVersion)
	return c
}

// baselineFor returns the config to compare with. It is FromNothing if the current records yield no valid config.
func (t *Trial) baselineFor(ctx context.Context, s trialServer, node runningConfig) ([]byte, Baseline) {
	if node.err == nil && node.config != nil {
		return node.config, FromRunning
	}
	if !s.before.Assignment.Assigned() || s.before.Assignment.Draft {
		return nil, FromNothing
	}
	cfg, err := t.before.collectInput(*s.before)
	if err == nil {
		cfg.YAML, err = t.owner.Renderer.render(ctx, cfg.Input)
	}
	if err != nil {
		return nil, FromNothing
	}
	return cfg.YAML, FromRecords
}

// buildPlan groups servers with identical changes.
func buildPlan(t *Trial, all []serverComparison) (p Plan, err error) {
	groups := map[string]int{}
	var broken, unreachable, warned serverErrors
	for i, c := range all {
		if c.unreachable != nil {
			unreachable.add(t.servers[i], c.unreachable)
		}
		warned.add(t.servers[i], c.warnings...)
		switch {
		case c.broken != nil:
			broken.add(t.servers[i], c.broken)
			continue
		case c.from != FromNothing && c.diff.Empty() && (c.prediction == nil || len(c.prediction.Outcomes) == 0):
			p.Unchanged = append(p.Unchanged, c.server)
			continue
		}
		g := PlanGroup{From: c.from, Diff: c.diff, Prediction: c.prediction}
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

	p.Broken, p.Unreachable, p.Warnings = broken.grouped(t), unreachable.grouped(t), warned.grouped(t)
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

// DiffServers compares the machine configs of two servers.
func (ls *Layers) DiffServers(ctx context.Context, a, b string) (*diff.Diff, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	t := ls.newTrial(snap, "")
	var texts [2][]byte
	var clusters [2]fleet.Cluster
	for i, ref := range []string{a, b} {
		s, err := ls.Store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		t.stageServer(s, s)
		cfg, err := snap.collectInput(s)
		if err == nil {
			cfg.YAML, err = ls.Renderer.render(ctx, cfg.Input)
		}
		if err != nil {
			return nil, t.redactErrorAll(err)
		}
		texts[i], clusters[i] = cfg.YAML, cfg.Cluster
	}

	d, err := diff.Compare(texts[0], texts[1], ls.Renderer.fingerprintKey)
	if err == nil {
		redact.Diff(t.redactor(clusters[0]), d)
		redact.Diff(t.redactor(clusters[1]), d)
	}
	return d, err
}
