package patches

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// CheckResult holds the problems of a server's machine config. It contains no secrets.
type CheckResult struct {
	Refusal  error // why the node would stop working or never start; otherwise nil
	Warnings []error
}

// CheckConfig renders an assigned server's machine config from the current records, and checks it against that server.
func (r *Renderer) CheckConfig(ctx context.Context, s fleet.Server) (CheckResult, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return CheckResult{}, err
	}
	result, err := snap.checkRedacted(ctx, r, s)
	if result.Refusal == nil || !s.IsNode() || !r.refreshObserved(ctx, &s) {
		return result, err
	}
	return snap.checkRedacted(ctx, r, s)
}

// refreshObserved queries a node whose config was rejected, because the records may lack an address that it has since received.
// It reports whether the node answered; if not, the records stand.
func (r *Renderer) refreshObserved(ctx context.Context, s *fleet.Server) bool {
	observed, err := r.Observe(ctx, *s)
	if err == nil {
		s.Observed = &observed
	}
	return err == nil
}

func (snap *snapshot) checkRedacted(ctx context.Context, r *Renderer, s fleet.Server) (result CheckResult, err error) {
	o := snap.renderAndCheck(ctx, r, &s)
	if o.err != nil || len(o.refusals)+len(o.warnings) == 0 {
		return result, o.err
	}
	redactor := snap.redactorFor(&o.ServerConfig, s)
	if len(o.refusals) > 0 {
		result.Refusal = redactor.Error(refusalError(&s, o.refusals[0]))
	}
	for _, w := range o.warnings {
		result.Warnings = append(result.Warnings, redactor.Error(w))
	}
	return result, nil
}

// redactorFor returns a redactor for the secrets in all inputs of a server's config.
func (snap *snapshot) redactorFor(cfg *ServerConfig, s fleet.Server) *diff.Redactor {
	secrets := snap.newSecretSet()
	snap.addClusterSecrets(secrets, cfg.Cluster)
	for _, l := range snap.layersOf(cfg, s) {
		secrets.AddContents(l.contents)
	}
	return secrets.Redactor()
}

// renderOutcome is a server's config with its problems on that server, or the error that prevented rendering.
type renderOutcome struct {
	ServerConfig
	refusals []machineconfig.Finding
	warnings []machineconfig.Finding
	err      error
}

func (snap *snapshot) renderAndCheck(ctx context.Context, r *Renderer, s *fleet.Server) renderOutcome {
	cfg, err := snap.collectInput(*s)
	if err != nil {
		return renderOutcome{ServerConfig: cfg, err: err}
	}
	return snap.renderAndCheckFor(ctx, r, cfg, machineconfig.NodeFromServer(s))
}

func (snap *snapshot) renderAndCheckFor(ctx context.Context, r *Renderer, cfg ServerConfig, node machineconfig.Node) renderOutcome {
	var result machineconfig.CheckResult
	var err error
	if snap.quick {
		result, err = r.Cache.CheckForNodeQuick(cfg.Input, node)
	} else {
		result, err = r.Cache.CheckForNode(ctx, cfg.Input, node)
	}
	cfg.YAML = result.YAML
	return renderOutcome{cfg, result.Refusals, result.Warnings, err}
}

func refusalError(s *fleet.Server, f machineconfig.Finding) error {
	return fleet.Errorf(fleet.Invalid, "server %s: %w", s.Name, f).WithHintOf(f)
}

// introducedRefusal returns why the change would break a running node. It ignores problems that exist without the change.
func (t *Trial) introducedRefusal(ctx context.Context, s trialServer, refusals []machineconfig.Finding) error {
	if len(refusals) == 0 || t.nextInstall || !remainsRunningNode(s) {
		return nil
	}
	known := t.before.renderAndCheck(ctx, t.owner.Renderer, s.before).refusals
	for _, f := range refusals {
		if !slices.ContainsFunc(known, func(k machineconfig.Finding) bool { return k.Problem == f.Problem }) {
			return refusalError(s.after, f)
		}
	}
	return nil
}

// refreshObserved queries the nodes for which the change would be rejected.
func (t *Trial) refreshObserved(ctx context.Context, servers []trialServer) {
	ctx, cancel := context.WithTimeout(ctx, t.owner.Renderer.ObserveTimeout)
	defer cancel()
	var group panics.ErrGroup
	group.SetLimit(maxConcurrentQueries)
	for _, s := range servers {
		group.Go(func() error {
			if t.owner.Renderer.refreshObserved(ctx, s.before) {
				s.after.Observed = s.before.Observed
			}
			return nil
		})
	}
	_ = group.Wait()
}

// Warnings returns the grouped warnings for the machine configs that use a layer. A non-nil contents replaces the saved contents.
func (ls *Layers) Warnings(ctx context.Context, ref LayerRef, contents *fleet.Contents) ([]BrokenGroup, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	c := snap.contents(layer.scope, layer.owner)
	if saved := c; contents != nil {
		c = contents.Clone()
		if err := snap.admit(ctx, layer, &c, saved); err != nil {
			return nil, err
		}
	}
	t := ls.newTrial(snap, layer.title)
	t.stageLayer(layer, c)
	if err := t.checkSecretUse(ctx); err != nil {
		return nil, err
	}
	servers, err := ls.Store.Servers(ctx, layer.serverFilter())
	if err != nil {
		return nil, err
	}
	t.addServers(servers, t.affects)
	_, warnings, err := t.checkAllServers(ctx)
	return warnings, err
}

// checkAllServers returns the servers whose configs fail to render, and the warnings for the others, each grouped by reason.
func (t *Trial) checkAllServers(ctx context.Context) (broken, warnings []BrokenGroup, err error) {
	var failed, warned serverErrors
	for i, o := range t.owner.Renderer.renderAll(ctx, t.after, t.serversAfter()) {
		if o.err != nil {
			failed.add(t.servers[i], o.err)
		}
		warned.add(t.servers[i], o.allWarnings()...)
	}
	ofPools, err := t.poolWarnings(ctx)
	return failed.grouped(t), slices.Concat(warned.grouped(t), t.exampleWarnings(ctx), ofPools), cmp.Or(ctx.Err(), err)
}

// allWarnings returns the warnings, and the refusals that do not block a save.
func (o *renderOutcome) allWarnings() (all []error) {
	for _, f := range o.refusals {
		all = append(all, fleet.Errorf(fleet.Invalid, "an apply or install is refused: %w", f).WithHintOf(f))
	}
	for _, f := range o.warnings {
		all = append(all, f)
	}
	return all
}

// exampleWarnings returns the warnings for changed patches that no server uses yet. The groups list no servers.
func (t *Trial) exampleWarnings(ctx context.Context) []BrokenGroup {
	var warned serverErrors
	for _, layer := range t.layers {
		contents := t.after.contents(layer.scope, layer.owner)
		if len(contents.Patches) == 0 {
			continue
		}
		for _, cluster := range t.clustersToCheck(&layer) {
			layer.cluster = cluster
			for _, s := range t.exampleServers(layer, contents) {
				if cfg, err := t.owner.exampleInput(*t.after, layer, s); err == nil {
					o := t.after.renderAndCheckFor(ctx, t.owner.Renderer, cfg, machineconfig.Node{})
					warned.add(trialServer{&s, &s}, o.allWarnings()...)
				}
			}
		}
	}
	groups := warned.grouped(t)
	for i := range groups {
		groups[i].Servers = []string{}
	}
	return groups
}

// serverErrors collects errors by server. A server may have several.
type serverErrors struct {
	servers []trialServer
	errs    []error
}

func (e *serverErrors) add(s trialServer, errs ...error) {
	for _, err := range errs {
		e.servers, e.errs = append(e.servers, s), append(e.errs, err)
	}
}

func (e *serverErrors) grouped(t *Trial) []BrokenGroup { return groupByReason(t, e.servers, e.errs) }
