package install

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// joinPollInterval is long because each waiting install counts against Robot's rate limit.
const joinPollInterval = 30 * time.Second

// checkInstallableInNetwork is checkInstallable, and also refuses a server that could not reach the other nodes.
func (o *Operations) checkInstallableInNetwork(ctx context.Context, s fleet.Server) error {
	if err := o.checkInstallable(s); err != nil {
		return err
	}
	_, err := o.PrivateNetwork().Plan(ctx, s)
	return err
}

// joinNetwork connects a server to its cluster's Cloud network. It runs before the first reboot, and before the firewall
// update, which needs the private address.
func (o *Operations) joinNetwork(ctx context.Context, run *workflow.Run, s *fleet.Server, driver provider.Driver) error {
	plan, err := o.PrivateNetwork().Join(ctx, run.Operation().Actor, s)
	v := plan.VSwitch
	if v.ID == "" {
		return err
	}
	if err == nil && s.VSwitchID == "" { // this call would remove a member from its other vSwitches
		_, err = driver.SetVSwitch(ctx, []string{s.ProviderID}, v.ProviderID)
	}
	if fleet.KindOf(err) == fleet.Conflict {
		reason := fmt.Sprintf("%s to join vSwitch %s (%v)", s.Name, v.Name, err)
		return o.WaitAtMost(reason, joinPollInterval, operation.BusyTimeout).WithCause(fleet.Cause{Code: fleet.CodeBusy})
	}
	if err != nil {
		return err
	}
	run.Log(ctx, "private address %s in vSwitch %s", plan.Address, v.Name)
	return o.Store.SetVSwitch(ctx, s.ID, v.ID)
}
