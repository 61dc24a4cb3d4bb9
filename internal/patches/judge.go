package patches

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Verdict is what speaks against the machine config of a server. It holds no secrets.
type Verdict struct {
	Refusal  error // why the node would stop working with it, or never start; nil if it would not
	Warnings []error
}

// Judge makes the machine config of an assigned server from the records as they are now, and judges it for that server.
func (r *Renderer) Judge(ctx context.Context, s fleet.Server) (Verdict, error) {
	now, _, err := r.now(ctx)
	if err != nil {
		return Verdict{}, err
	}
	v, err := now.verdict(ctx, r, s)
	if v.Refusal == nil || !s.IsNode() || !r.observeAgain(ctx, &s) {
		return v, err
	}
	return now.verdict(ctx, r, s)
}

// observeAgain asks a node that a config is refused for: the records may be older than an address that it got. It reports whether the node
// answered. If it did not, the records count.
func (r *Renderer) observeAgain(ctx context.Context, s *fleet.Server) bool {
	if r.Observe == nil {
		return false
	}
	seen, err := r.Observe(ctx, *s)
	if err == nil {
		s.Observed = &seen
	}
	return err == nil
}

func (n *snapshot) verdict(ctx context.Context, r *Renderer, s fleet.Server) (v Verdict, err error) {
	o := n.judge(ctx, r, &s)
	if o.err != nil || len(o.refusals)+len(o.warnings) == 0 {
		return v, o.err
	}
	hidden := n.redactorFor(&o.Made, s)
	if len(o.refusals) > 0 {
		v.Refusal = hidden.Error(refusalFor(&s, o.refusals[0]))
	}
	for _, w := range o.warnings {
		v.Warnings = append(v.Warnings, hidden.Error(w))
	}
	return v, nil
}

// redactorFor knows the secrets of all that the config of a server is made of.
func (n *snapshot) redactorFor(made *Made, s fleet.Server) *diff.Redactor {
	secrets := n.known()
	n.shared(secrets, made.Cluster)
	for _, l := range n.layersOf(made, s) {
		secrets.Contents(l.contents)
	}
	return secrets.Redactor()
}

// outcome is a server's config and what speaks against it there, or why there is no config.
type outcome struct {
	Made
	refusals []machineconfig.Finding
	warnings []machineconfig.Finding
	err      error
}

func (n *snapshot) judge(ctx context.Context, r *Renderer, s *fleet.Server) outcome {
	made, err := n.compose(*s)
	if err != nil {
		return outcome{Made: made, err: err}
	}
	return n.judgeFor(ctx, r, made, machineconfig.NodeFromServer(s))
}

func (n *snapshot) judgeFor(ctx context.Context, r *Renderer, made Made, node machineconfig.Node) outcome {
	var v machineconfig.CheckResult
	var err error
	if n.inHurry {
		v, err = r.Cache.CheckForNodeQuick(made.Input, node)
	} else {
		v, err = r.Cache.CheckForNode(ctx, made.Input, node)
	}
	made.YAML = v.YAML
	return outcome{made, v.Refusals, v.Warnings, err}
}

func refusalFor(s *fleet.Server, f machineconfig.Finding) error {
	return fleet.Errorf(fleet.Invalid, "server %s: %w", s.Name, f).WithHint("%s", fleet.AdviceOf(f))
}

// newRefusal says why a node that runs would stop working with a change; nil if it would not, or if that is so without the change, too.
func (t *Trial) newRefusal(ctx context.Context, s tried, refusals []machineconfig.Finding) error {
	if len(refusals) == 0 || t.nextInstall || !staysNode(s) {
		return nil
	}
	known := t.before.judge(ctx, t.by.Renderer, s.was).refusals
	for _, f := range refusals {
		if !slices.ContainsFunc(known, func(k machineconfig.Finding) bool { return k.Problem == f.Problem }) {
			return refusalFor(s.is, f)
		}
	}
	return nil
}

// observeTime is how long a change waits for all nodes that are asked again.
const observeTime = 10 * time.Second

// observeAgain asks the nodes that a change would be refused for.
func (t *Trial) observeAgain(ctx context.Context, servers []tried) {
	ctx, cancel := context.WithTimeout(ctx, observeTime)
	defer cancel()
	var asking errgroup.Group
	asking.SetLimit(askedAtOnce)
	for _, s := range servers {
		asking.Go(func() error {
			if t.by.Renderer.observeAgain(ctx, s.was) {
				s.is.Observed = s.was.Observed
			}
			return nil
		})
	}
	_ = asking.Wait()
}

// Warnings groups what speaks against the machine configs that a layer is a part of: as it is saved, or with other contents.
func (ls *Layers) Warnings(ctx context.Context, ref LayerRef, contents *fleet.Contents) ([]BrokenGroup, error) {
	now, of, err := ls.locate(ctx, ref)
	if err != nil {
		return nil, err
	}
	c := now.contents(of.scope, of.owner)
	if saved := c; contents != nil {
		c = contents.Clone()
		now.unhide(&c, saved)
	}
	t := ls.try(now, of.what)
	t.setLayer(of, c)
	if err := t.touch(ctx); err != nil {
		return nil, err
	}
	_, warnings, err := t.judgeAll(ctx)
	return warnings, err
}

// judgeAll groups the servers of a trial whose configs could not be made, and what speaks against the configs of the others.
func (t *Trial) judgeAll(ctx context.Context) (broken, warnings []BrokenGroup, err error) {
	var failed, warned findings
	for i, o := range t.by.Renderer.renderAll(ctx, t.after, t.wouldBe()) {
		if o.err != nil {
			failed.add(t.servers[i], o.err)
		}
		warned.add(t.servers[i], o.objections()...)
	}
	return failed.group(t), append(warned.group(t), t.unusedWarnings(ctx)...), ctx.Err()
}

// objections are the warnings, and the refusals that do not keep a change from being saved.
func (o *outcome) objections() (all []error) {
	for _, f := range o.refusals {
		all = append(all, fleet.Errorf(fleet.Invalid, "an apply or install is refused: %w", f).WithHint("%s", fleet.AdviceOf(f)))
	}
	for _, f := range o.warnings {
		all = append(all, f)
	}
	return all
}

// unusedWarnings are those of changed patches that no server uses yet. They name no servers.
func (t *Trial) unusedWarnings(ctx context.Context) []BrokenGroup {
	var warned findings
	for _, of := range t.layers {
		contents := t.after.contents(of.scope, of.owner)
		if len(contents.Patches) == 0 {
			continue
		}
		for _, cluster := range t.clustersOf(&of) {
			of.cluster = cluster
			for _, s := range t.examples(of, contents) {
				if made, err := t.by.example(*t.after, of, s); err == nil {
					o := t.after.judgeFor(ctx, t.by.Renderer, made, machineconfig.Node{})
					warned.add(tried{&s, &s}, o.objections()...)
				}
			}
		}
	}
	groups := warned.group(t)
	for i := range groups {
		groups[i].Servers = []string{}
	}
	return groups
}

// findings are errors about servers; a server may have several.
type findings struct {
	servers []tried
	errs    []error
}

func (f *findings) add(s tried, errs ...error) {
	for _, err := range errs {
		f.servers, f.errs = append(f.servers, s), append(f.errs, err)
	}
}

func (f *findings) group(t *Trial) []BrokenGroup { return group(t, f.servers, f.errs) }
