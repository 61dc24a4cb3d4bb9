package talosnode

import (
	"context"
	"fmt"
	"time"
)

// serviceRestartDelay is how long Talos waits before restarting a service that has exited (system/runner/restart).
const serviceRestartDelay = 5 * time.Second

// crashLoop crashes a service after each start until ctx ends. lastLog is the last line that it logs.
func (sm *serviceManager) crashLoop(ctx context.Context, id, lastLog string) {
	for ctx.Err() == nil {
		sm.crashOnce(ctx, id, lastLog)
	}
}

// crashOnce crashes a service and restarts it.
func (sm *serviceManager) crashOnce(ctx context.Context, id, lastLog string) {
	s := sm.find(id)
	sm.setState(s, "Waiting", fmt.Sprintf("Error running Containerd(%s), going to restart forever: task %q failed: exit code 1 (last log %q)", id, id, lastLog))
	if sm.node.sleep(ctx, serviceRestartDelay) {
		sm.setState(s, "Running", fmt.Sprintf(s.startMessage, s.pid))
		sm.node.sleep(ctx, time.Second)
	}
}
