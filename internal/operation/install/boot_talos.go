package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// configCodeTTL is how long a one-time code is valid. An install extends it while it waits for the machine.
const configCodeTTL = 45 * time.Minute

const rebootedAtKey workflow.Key[time.Time] = "reboot"

func (o *Operations) bootTalos(ctx context.Context, run *workflow.Run) error {
	return o.leaveRescue(ctx, run, "rebooting into Talos", func(session *rescue.Session) error {
		if err := o.RecordRestart(run, "", operation.SSHReboot, ""); err != nil {
			return err
		}
		return session.Reboot(ctx)
	})
}

// leaveRescue calls leave to end the rescue system and start Talos. It is safe to repeat after a crash.
func (o *Operations) leaveRescue(ctx context.Context, run *workflow.Run, logText string, leave func(*rescue.Session) error) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	rebootedAt, err := rebootedAtKey.Get(run)
	if err != nil {
		return err
	}
	if rebootedAt.IsZero() {
		if err := o.limitMaintenanceMode(ctx, run, s); err != nil {
			return err
		}
	}

	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		if !rebootedAt.IsZero() {
			return nil // requested before a crash; it is already booting
		}
		return err
	}
	defer session.Close()
	if err := rebootedAtKey.Set(ctx, run, o.Now()); err != nil {
		return err
	}
	run.Log(ctx, "%s", logText)
	return leave(session)
}

const (
	configPollInterval = 2 * time.Second
	configFetchTimeout = 25 * time.Minute
)

// deliverConfig waits until the machine has fetched its config from /config, or pushes the config to it.
func (o *Operations) deliverConfig(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	if delivery, err := o.deliveryMethod(run); err != nil {
		return err
	} else if delivery == fleet.Push {
		return o.pushConfig(ctx, run, s, driver)
	}

	code, err := o.Store.ConfigCodeOfServer(ctx, s.ID)
	if fleet.KindOf(err) == fleet.NotFound {
		return fleet.Errorf(fleet.Refused, "server %s is no longer allowed to fetch its config", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeConfigNotFetched}).WithHint("issue a new one-time code: %s", operation.RetryCommand(run))
	}

	if err != nil {
		return err
	}
	if !code.ServedAt.IsZero() {
		run.Log(ctx, "config delivered to UUID %s", code.UUID)
		return o.RecordNodeUUID(ctx, s, code.UUID)
	}

	if code.ExpiresAt.Sub(o.Now()) < configCodeTTL/2 {
		if err := o.Store.ExtendConfigCode(ctx, code, o.Now().Add(configCodeTTL)); err != nil {
			return err
		}
	}

	options, err := installOptions(run)
	if err != nil {
		return err
	}
	hint := o.notFetchedHint(run, s, options)
	what, timeout := "the machine to fetch its config", o.Paced(operation.ConfigFetchWindow)
	if code.Refusal != "" {
		what += " (last refused: " + code.Refusal + "; it retries with backoff, or immediately after a restart)"
	}

	if code.Attempts == 0 { // a machine that has requested its config is running
		nextAction, last, err := o.escalateTalosBoot(ctx, run, s, driver, hint)
		if err != nil {
			return err
		}
		what += nextAction
		timeout = o.pauseTimeoutAfter(run, last, configFetchTimeout)
	}
	return o.Wait(what, configPollInterval).
		WithTimeout(timeout).WithCause(fleet.Cause{Code: fleet.CodeConfigNotFetched, Address: o.URL}).WithHint("%s", hint)
}
