package talos

import (
	"context"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/durationpb"
)

// ApplyMode is how a running node applies a new machine config. No mode reboots the node.
type ApplyMode string

// The modes. Before Talos 1.14, a node rejects ApplyNow for a change that needs a reboot.
const (
	ApplyNow    ApplyMode = "at once"        // takes effect now and persists
	ApplyStaged ApplyMode = "with next boot" // takes effect at the next boot
	ApplyTry    ApplyMode = "on trial"       // takes effect for TryTimeout, then reverts
)

// TryTimeout is how long a config applied with ApplyTry stays in effect.
const TryTimeout = time.Minute

var requestModes = map[ApplyMode]machine.ApplyConfigurationRequest_Mode{
	ApplyNow: machine.ApplyConfigurationRequest_NO_REBOOT, ApplyStaged: machine.ApplyConfigurationRequest_STAGED, ApplyTry: machine.ApplyConfigurationRequest_TRY,
}

// ApplyConfig sends a new machine config to a running node.
func (n *Node) ApplyConfig(ctx context.Context, data []byte, mode ApplyMode) error {
	req := &machine.ApplyConfigurationRequest{Data: data, Mode: requestModes[mode]}
	if mode == ApplyTry {
		req.TryModeTimeout = durationpb.New(TryTimeout)
	}
	_, err := n.applyConfiguration(ctx, req)
	return err
}

// ApplyWithoutReboot is ApplyConfig with ApplyNow. The node rejects a change that needs a reboot.
func (n *Node) ApplyWithoutReboot(ctx context.Context, text []byte) error {
	return n.ApplyConfig(ctx, text, ApplyNow)
}

// DryRunApply validates a machine config on a running node and reports whether it would reboot for it; from Talos 1.14 on it
// never does. Do not call it during an ApplyTry, or Talos keeps that config for good: ApplyConfiguration in v1alpha1_server.go
// stops the rollback timer before it reads the request.
func (n *Node) DryRunApply(ctx context.Context, text []byte) (reboots bool, err error) {
	resp, err := n.applyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: text, Mode: machine.ApplyConfigurationRequest_AUTO, DryRun: true})
	for _, m := range resp.GetMessages() {
		//lint:ignore SA1019 nodes before Talos 1.14 answer it
		reboots = reboots || m.GetMode() == machine.ApplyConfigurationRequest_REBOOT
	}
	return reboots, err
}

// ApplyAuto sends a machine config in AUTO mode; a node in maintenance mode boots with it. It returns Talos' description of what it did.
func (n *Node) ApplyAuto(ctx context.Context, text []byte) (string, error) {
	resp, err := n.applyConfiguration(ctx, &machine.ApplyConfigurationRequest{Data: text, Mode: machine.ApplyConfigurationRequest_AUTO})
	if err != nil {
		return "", err
	}
	for _, m := range resp.GetMessages() {
		return m.GetModeDetails(), nil
	}
	return "", nil
}

func (n *Node) applyConfiguration(ctx context.Context, req *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	resp, err := n.c.ApplyConfiguration(ctx, req)
	return resp, n.wrapError("apply the config", err)
}
