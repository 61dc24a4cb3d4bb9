package install

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// withDelivery returns the options with the delivery method decided. An install stores them when it is requested, so a restart,
// a retry or another HOST cannot change the method.
func (o *Operations) withDelivery(s fleet.Server, options Options) Options {
	options.Delivery = cmp.Or(options.Delivery, fleet.DefaultDelivery(o.URL, s))
	return options
}

// StoredDelivery returns the delivery method that was decided when an install was requested.
func (o *Operations) StoredDelivery(ctx context.Context, id string) (fleet.Delivery, error) {
	options, err := operation.InputOf[Options](ctx, o.Runner, id)
	if err != nil {
		return "", err
	}
	return cmp.Or(options.Delivery, fleet.Pull), nil
}

// deliveryMethod returns whether this install's config is pushed or pulled.
func (o *Operations) deliveryMethod(run *workflow.Run) (fleet.Delivery, error) {
	options, err := installOptions(run)
	if err != nil {
		return "", err
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return "", err
	}
	if boot.MaintenanceFingerprint != "" || options.Delivery == fleet.Push {
		return fleet.Push, nil
	}
	return fleet.Pull, nil
}

// precheckDelivery refuses pull delivery if the manager has no public address. A manually added server passes, because it may
// turn out to be in maintenance mode.
func (o *Operations) precheckDelivery(s fleet.Server, delivery fleet.Delivery) error {
	if s.Provider == fleet.Manual {
		return nil
	}
	return o.checkDelivery(s, delivery)
}

func (o *Operations) checkDelivery(s fleet.Server, delivery fleet.Delivery) error {
	if o.URL != "" || delivery == fleet.Push {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "server %s cannot fetch its machine config from the manager: HOST is not set", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeManagerUnreachable}).
		WithHint("set HOST to the manager's public address, such as https://talos-manager.example.com. Or let the manager push the config: %s", fleet.Command("server install", s.Ref()))
}

// notFetchedHint tells what to do about a machine that does not fetch its config. It only offers a push: if a timeout led to
// one, an attacker could force it by dropping the machine's requests.
func (o *Operations) notFetchedHint(run *workflow.Run, s fleet.Server, options Options) fleet.Advice {
	flags := []string{"--delivery", string(fleet.Push)}
	if options.StaticNetwork {
		flags = append(flags, "--static-network")
	}
	return fleet.Advicef("check that the server can reach %s: see its screen, and the events of server %s for refused requests. Then: %s. If it cannot, let the manager push the config, without a one-time code: %s",
		o.URL, s.Name, operation.RetryCommand(run), fleet.Command("server install", s.Ref(), flags...))
}
