package patches

import (
	"bytes"
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// A config may be right and yet the end of a node that runs: Talos encrypts a volume when it makes it, and does not open
// one that is there otherwise. Nobody gives a node its new config by itself, but somebody may, so such a change is
// refused unless it is said to be for the next install.

// survives says why a node that runs would not survive its next boot with what a change makes of its config; nil if it
// would, or if it is no node.
func (t *Trial) survives(ctx context.Context, s tried, after []byte) error {
	if t.nextInstall || !staysNode(s) {
		return nil
	}
	made, err := t.before.compose(*s.was)
	if err == nil {
		made.YAML, err = t.before.render(ctx, t.by.Renderer, made.Input)
	}
	if err != nil {
		return nil // it has no config that works, whatever it runs
	}
	why, err := t.fatal(ctx, s, made.YAML, after)
	if err != nil || why == "" {
		return err
	}
	return deadly(*s.was, why)
}

// ForNextInstall has nodes that run keep the config they have, if that is wanted.
func (t *Trial) ForNextInstall(yes bool) { t.nextInstall = yes }

// fatal says what a change does to the volumes of a node that runs; "" if it opens them as before. now is what the records make for it, which may be
// meant for its next install. So what counts is how the node was seen to have its volumes. One that nobody has asked yet is taken to have them as the
// records say.
func (t *Trial) fatal(ctx context.Context, s tried, now, after []byte) (string, error) {
	if !staysNode(s) || diff.SameVolumes(now, after) {
		return "", nil
	}
	known, err := t.volumes(ctx)
	if err != nil {
		return "", err
	}
	runs := known[s.was.ID]
	if runs == nil {
		runs = now
	}
	return diff.FatalReason(runs, now, after)
}

// volumes are those of all nodes, read once.
func (t *Trial) volumes(ctx context.Context) (_ map[string][]byte, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil {
		t.known, err = t.by.Store.Volumes(ctx)
	}
	return t.known, err
}

// VolumesOf is how a node has its volumes, for Store.SetVolumes: the part that says it of the config which it runs. nil: its next boot may change them.
func VolumesOf(runs, boots []byte) ([]byte, error) {
	has, err := diff.ExtractVolumes(runs)
	if err != nil {
		return nil, err
	}
	next, err := diff.ExtractVolumes(boots)
	if err != nil || !bytes.Equal(has, next) {
		return nil, err
	}
	return has, nil
}

// staysNode says whether a server runs as a node, and goes on in its cluster.
func staysNode(s tried) bool {
	return s.was.IsNode() && s.was.Assignment.ClusterID == s.is.Assignment.ClusterID
}

// errNodeRuns says that a change would do harm to a node because it runs.
var errNodeRuns = errors.New("the node runs")

func deadly(s fleet.Server, why string) error {
	return fleet.Errorf(fleet.Invalid, "server %s: %w: %s", s.Name, errNodeRuns, why).
		WithHint("save it without giving it to the nodes (--next-install). "+
			"Then have their disks follow it, one node after the other, if it is of STATE or EPHEMERAL: %s", fleet.Command("cluster encrypt", fleet.NamePlaceholder))
}
