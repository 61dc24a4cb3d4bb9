package install

import (
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A provider that works on hundreds of servers may stay busy beyond operation.BusyTimeout, and a person could only retry.
const (
	busyAttempts = 3
	busyRest     = 5 * time.Minute
)

// waitForProvider is like WaitIfBusy, but waits busyAttempts times before it gives up.
func (o *Operations) waitForProvider(err error, s fleet.Server) error {
	err = o.WaitIfBusy(err, "server "+s.Name+" to be available")
	if pause, ok := errors.AsType[*workflow.Pause](err); ok {
		return pause.WithAttempts(busyAttempts, o.Paced(busyRest))
	}
	return err
}
