package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// NodeDiff compares the machine config that a node runs with the config that the records produce for it.
type NodeDiff struct {
	Wanted               []byte // the config to send to the node; contains secrets
	WantedWithEncryption []byte // Wanted plus the recorded disk settings, for a node whose volumes are recreated
	Diff                 *diff.Diff
	Prediction           *diff.Prediction // how the node applies Diff

	// FatalReason describes recorded disk encryption settings that the node would not survive, or is empty. Wanted leaves those
	// settings unchanged.
	FatalReason string

	ingress  fleet.Ingress
	redactor *diff.Redactor
	check    func(context.Context, *fleet.Observed) (CheckResult, error)
}

// DiffNode compares a node's running config with the config from the records, after applying any changes. talosVersion is the
// version that the node runs.
func (ls *Layers) DiffNode(ctx context.Context, s fleet.Server, running []byte, talosVersion string, changes ...LayerChange) (NodeDiff, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return NodeDiff{}, err
	}
	if len(changes) > 0 {
		t, err := ls.trialForChange(ctx, snap, Change{Layers: changes})
		if err != nil {
			return NodeDiff{}, err
		}
		snap = t.after
	}
	cfg, err := snap.collectInput(s)
	if err == nil {
		cfg.YAML, err = ls.Renderer.render(ctx, cfg.Input)
	}
	if err != nil {
		return NodeDiff{}, err
	}

	d := NodeDiff{ingress: cfg.Input.Ingress, redactor: snap.redactorFor(&cfg, s)}
	d.check = func(ctx context.Context, observed *fleet.Observed) (CheckResult, error) {
		s.Observed = observed
		return snap.checkRedacted(ctx, ls.Renderer, s)
	}
	if d.WantedWithEncryption, err = diff.PreserveInstall(running, cfg.YAML, cfg.Input.Variables["hostname"]); err != nil {
		return d, d.RedactError(err)
	}
	if d.Wanted, d.FatalReason, err = diff.WithoutFatalChanges(running, d.WantedWithEncryption); err != nil {
		return d, d.RedactError(err)
	}
	if d.Diff, err = diff.Compare(running, d.Wanted, ls.Renderer.fingerprintKey); err != nil {
		return d, d.RedactError(err)
	}
	redact.Diff(d.redactor, d.Diff)
	d.Prediction, err = diff.Predict(d.Diff, talosVersion)
	return d, err
}

// WantedHash returns a hash of Wanted that stays the same when the firewall changes its rules.
func (d *NodeDiff) WantedHash() string {
	return hashText(machineconfig.TrimIngress(d.Wanted, d.ingress))
}

// CheckObserved checks the config from the records against a fresh observation of the node.
func (d *NodeDiff) CheckObserved(ctx context.Context, observed fleet.Observed) (CheckResult, error) {
	return d.check(ctx, &observed)
}

// RedactError removes the records' secrets from an error, such as a node's response to a config.
func (d *NodeDiff) RedactError(err error) error { return d.redactor.Error(err) }

// MatchesWanted reports whether config is equivalent to d.Wanted.
func (d *NodeDiff) MatchesWanted(config []byte) (bool, error) {
	same, err := Equivalent(config, d.Wanted)
	return same, d.RedactError(err)
}

// CountDifferences returns the number of fields in which a node's running config differs from the config it would get.
func (r *Renderer) CountDifferences(cfg ServerConfig, running []byte) (fields int, err error) {
	if in := cfg.Input; in.Ingress.Hash != "" { // the firewall corrects its own rules
		if updated, err := machineconfig.WithIngress(running, in.Ingress, in.TalosVersion, true); err == nil {
			running = updated
		}
	}
	wanted, err := diff.PreserveInstall(running, cfg.YAML, cfg.Input.Variables["hostname"])
	if err == nil {
		wanted, _, err = diff.WithoutFatalChanges(running, wanted)
	}
	if err != nil {
		return 0, err
	}
	d, err := diff.Compare(running, wanted, nil)
	if err != nil {
		return 0, err
	}
	for _, doc := range d.Documents {
		fields += max(1, len(doc.Changes))
	}
	return fields, nil
}

// DiffConfigs returns the redacted differences between two configs of a node.
func (ls *Layers) DiffConfigs(ctx context.Context, s fleet.Server, a, b []byte) (*diff.Diff, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	d, err := diff.Compare(a, b, ls.Renderer.fingerprintKey)
	if err == nil {
		redact.Diff(ls.newTrial(snap, "").redactor(snap.Clusters[s.Assignment.ClusterID]), d)
	}
	return d, err
}

// ChangedFields returns the names of the fields that differ between two configs.
func ChangedFields(a, b []byte) ([]string, error) {
	d, err := diff.Compare(a, b, nil)
	if err != nil {
		return nil, err
	}
	return d.ChangeNames(), nil
}

// Equivalent reports whether two configs mean the same.
func Equivalent(a, b []byte) (bool, error) {
	d, err := diff.Compare(a, b, nil)
	return err == nil && d.Empty(), err
}
