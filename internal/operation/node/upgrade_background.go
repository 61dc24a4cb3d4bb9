package node

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// bindNodeCall returns a function that connects to the server's node and calls do.
func (o *Operations) bindNodeCall(s fleet.Server, do func(context.Context, *talos.Node) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		node, err := o.Connect(ctx, s)
		if err != nil {
			return "", err
		}
		defer node.Close()
		return do(ctx, node)
	}
}

// installerRun is the record of the last installer that ran on a node.
type installerRun struct {
	OperationID  string    `json:"operation"` // the operation that started it
	BootID       string    `json:"boot"`      // the boot in which it runs; the next boot runs what it installed
	Version      string    `json:"version"`
	Image        string    `json:"image"`
	Base         string    `json:"base,omitempty"` // see upgradePlan
	Own          []string  `json:"own,omitempty"`  // IDs of the image's own extensions
	StartedAt    time.Time `json:"begun"`
	EndedAt      time.Time `json:"ended,omitzero"` // zero while it runs, or if its end was missed
	Problem      string    `json:"problem,omitempty"`
	WroteNothing bool      `json:"untouched,omitempty"`
	Output       []string  `json:"said,omitempty"`
}

func (r *installerRun) hasEnded() bool { return !r.EndedAt.IsZero() }

// lastInstallerRun reads the server's installer record. The record outlives its operation, because a second install in the same
// boot is not allowed.
func (o *Operations) lastInstallerRun(ctx context.Context, s fleet.Server) (installer installerRun, err error) {
	err = o.Store.JSONSetting(ctx, installerKey(s), &installer)
	return installer, err
}

// stagedTalos returns the Talos version that the node may run from its next boot on, and a warning that says so. Both are "" if
// none is staged. boot is the current boot ID, or "" to query it.
func (o *Operations) stagedTalos(ctx context.Context, s fleet.Server, boot string) (version, warning string, err error) {
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil || installer.BootID == "" || installer.WroteNothing {
		return "", "", err
	}
	if boot == "" {
		boot, err = o.BootID(ctx, s)
	}
	if err != nil || boot != installer.BootID {
		return "", "", nil // it has rebooted since, or is unreachable
	}
	if installer.Problem != "" {
		return installer.Version, "The installer of Talos " + installer.Version + " failed on it: the version is unknown until its next boot.", nil
	}
	return installer.Version, "Talos " + installer.Version + " is installed on it and takes effect at the next boot.", nil
}

func (o *Operations) saveInstallerRun(ctx context.Context, s fleet.Server, installer installerRun) error {
	return o.Store.SetJSONSetting(ctx, installerKey(s), installer)
}

// markInstallSucceeded records that the last installed version runs, which clears any earlier installer problem.
func (o *Operations) markInstallSucceeded(ctx context.Context, s fleet.Server, version string) error {
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil || installer.BootID == "" || installer.hasEnded() && installer.Problem == "" {
		return err
	}
	installer.Version, installer.EndedAt, installer.Problem = version, o.Now(), ""
	return o.saveInstallerRun(ctx, s, installer)
}

func installerKey(s fleet.Server) string { return "installer." + s.ID }

// runInstaller runs the installer and records the result. If the connection is lost it records nothing, because the installer
// may still be running.
func (o *Operations) runInstaller(ctx context.Context, s fleet.Server, installer installerRun) error {
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()
	err = node.Install(ctx, installer.Image, func(line string) {
		installer.Output = append(installer.Output[max(0, len(installer.Output)-maxInstallerLines):], line)
	})
	if fleet.KindOf(err) == fleet.Unavailable {
		return err
	}
	installer.EndedAt = o.Now()
	if err != nil {
		installErr, started := errors.AsType[*talos.InstallError](err)
		installer.Problem, installer.WroteNothing = talos.ErrorText(err), !started || installErr.WroteNothing()
	}
	return o.saveInstallerRun(ctx, s, installer)
}

// maxInstallerLines is how many output lines are kept before the latest one.
const maxInstallerLines = 20
