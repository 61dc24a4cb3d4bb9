package patches

import (
	"bytes"
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// A valid config can still destroy a running node. Talos encrypts a volume when it creates it, and does not open an existing
// volume with other settings. A user or a policy may apply a config at any time. So such a change is rejected unless
// it is marked for the next install.

// checkSurvivable returns an error if a running node would not survive its next boot with the config after.
func (t *Trial) checkSurvivable(ctx context.Context, s trialServer, after []byte) error {
	if t.nextInstall || !remainsRunningNode(s) {
		return nil
	}
	cfg, err := t.before.collectInput(*s.before)
	if err == nil {
		cfg.YAML, err = t.before.render(ctx, t.owner.Renderer, cfg.Input)
	}
	if err != nil {
		return nil // no valid old config to compare with
	}
	reason, err := t.volumeLossReason(ctx, s, cfg.YAML, after)
	if err != nil || reason == "" {
		return err
	}
	return fatalChangeError(*s.before, reason)
}

// SetNextInstall sets the option SaveOptions.NextInstall for the trial.
func (t *Trial) SetNextInstall(nextInstall bool) { t.nextInstall = nextInstall }

// volumeLossReason returns why a change would stop a running node from opening its volumes, or "". current, the config from the
// records, may be meant for the next install, so the node's observed volumes count instead. A node that was never observed is
// assumed to match current.
func (t *Trial) volumeLossReason(ctx context.Context, s trialServer, current, after []byte) (string, error) {
	if !remainsRunningNode(s) || diff.SameVolumeDocuments(current, after) {
		return "", nil
	}
	known, err := t.observedVolumes(ctx)
	if err != nil {
		return "", err
	}
	running := known[s.before.ID]
	if running == nil {
		running = current
	}
	return diff.FatalReason(running, current, after)
}

// observedVolumes returns the volume settings of all nodes. It reads them once.
func (t *Trial) observedVolumes(ctx context.Context) (_ map[string][]byte, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.volumeCache == nil {
		t.volumeCache, err = t.owner.Store.VolumeConfigs(ctx)
	}
	return t.volumeCache, err
}

// StableVolumeSettings returns the volume settings in a node's running config, for Store.SetVolumeConfig. It returns nil if the
// config for the next boot has different settings.
func StableVolumeSettings(running, nextBoot []byte) ([]byte, error) {
	current, err := diff.ExtractVolumes(running)
	if err != nil {
		return nil, err
	}
	next, err := diff.ExtractVolumes(nextBoot)
	if err != nil || !bytes.Equal(current, next) {
		return nil, err
	}
	return current, nil
}

// remainsRunningNode reports whether a server is a running node and stays in its cluster.
func remainsRunningNode(s trialServer) bool {
	return s.before.IsNode() && s.before.Assignment.ClusterID == s.after.Assignment.ClusterID
}

// errNodeRunning marks a change that is harmful only because the node is running.
var errNodeRunning = errors.New("the node is running")

func fatalChangeError(s fleet.Server, reason string) error {
	return fleet.Errorf(fleet.Invalid, "server %s: %w: %s", s.Name, errNodeRunning, reason).
		WithHint("save it without applying it to the nodes (--next-install). "+
			"For STATE or EPHEMERAL, then roll it out to their disks: %s", fleet.Command("cluster encrypt", fleet.NamePlaceholder))
}
