package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// Difference is between the machine config that a node runs and the one that the records make for it.
type Difference struct {
	Wanted  []byte // what the node is to be given; holds secrets
	Whole   []byte // Wanted, and its disks as the records say: for a node whose disks are made anew
	Diff    *diff.Diff
	Verdict *diff.Prediction // what the node does with it

	// Deadly is what the records say of the encryption of its disks, and the node would not survive: Wanted has that as it is. "": nothing.
	Deadly string

	hidden *diff.Redactor
	judge  func(context.Context, *fleet.Observed) (Verdict, error)
}

// Difference compares what a node runs with what the records make now, or would make with these changes. version is that of the node's
// Talos.
func (ls *Layers) Difference(ctx context.Context, s fleet.Server, running []byte, version string, with ...LayerChange) (Difference, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return Difference{}, err
	}
	if len(with) > 0 {
		t, err := ls.tryChange(ctx, now, Change{Layers: with})
		if err != nil {
			return Difference{}, err
		}
		now = t.after
	}
	made, err := now.compose(s)
	if err == nil {
		made.YAML, err = ls.Renderer.render(ctx, made.Input)
	}
	if err != nil {
		return Difference{}, err
	}

	d := Difference{hidden: now.redactorFor(&made, s)}
	d.judge = func(ctx context.Context, seen *fleet.Observed) (Verdict, error) {
		s.Observed = seen
		return now.verdict(ctx, ls.Renderer, s)
	}
	if d.Whole, err = diff.PreserveInstall(running, made.YAML, made.Input.Variables["hostname"]); err != nil {
		return d, d.Hide(err)
	}
	if d.Wanted, d.Deadly, err = diff.WithoutFatalChanges(running, d.Whole); err != nil {
		return d, d.Hide(err)
	}
	if d.Diff, err = diff.Compare(running, d.Wanted, ls.Renderer.fingerprints); err != nil {
		return d, d.Hide(err)
	}
	redact.Diff(d.hidden, d.Diff)
	d.Verdict, err = diff.Predict(d.Diff, version)
	return d, err
}

// Judge says what speaks against the config that the records make, on a node that has just been seen.
func (d *Difference) Judge(ctx context.Context, seen fleet.Observed) (Verdict, error) {
	return d.judge(ctx, &seen)
}

// Hide takes the secrets of the records out of what a node says of its config.
func (d *Difference) Hide(err error) error { return d.hidden.Error(err) }

// Is says whether a config means the same as the one that the node is to be given.
func (d *Difference) Is(config []byte) (bool, error) {
	same, err := Same(config, d.Wanted)
	return same, d.Hide(err)
}

// Differs counts the fields in which the config that a node runs differs from the one that it would be given.
func (r *Renderer) Differs(made Made, running []byte) (fields int, err error) {
	wanted, err := diff.PreserveInstall(running, made.YAML, made.Input.Variables["hostname"])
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

// Differing says what differs between two configs of a node, without secrets.
func (ls *Layers) Differing(ctx context.Context, s fleet.Server, a, b []byte) (*diff.Diff, error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return nil, err
	}
	d, err := diff.Compare(a, b, ls.Renderer.fingerprints)
	if err == nil {
		redact.Diff(ls.try(now, "").redactor(now.Clusters[s.Assignment.ClusterID]), d)
	}
	return d, err
}

// Between names what differs between two configs of a node.
func Between(a, b []byte) ([]string, error) {
	d, err := diff.Compare(a, b, nil)
	if err != nil {
		return nil, err
	}
	return d.ChangeNames(), nil
}

// Same says whether two configs mean the same.
func Same(a, b []byte) (bool, error) {
	d, err := diff.Compare(a, b, nil)
	return err == nil && d.Empty(), err
}
