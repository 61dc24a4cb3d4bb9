package talos

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// LastServiceError returns the last error of a service since it was last healthy, or "". The current state is no guide: a
// crashing service is restarted every few seconds and runs briefly each time.
func (n *Node) LastServiceError(ctx context.Context, id string) (string, error) {
	resp, err := n.c.ServiceList(ctx)
	if err != nil {
		return "", n.wrapError("services", err)
	}
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetServices() {
			if s.GetId() == id {
				return lastErrorInEvents(s.GetEvents().GetEvents()), nil
			}
		}
	}
	return "", nil
}

// lastErrorInEvents returns a service's last error since it was last healthy, or "". Source of the event texts: talos
// system/service_runner.go, system/runner/restart.
func lastErrorInEvents(events []*machine.ServiceEvent) string {
	for _, e := range slices.Backward(events) {
		text := e.GetMsg()
		if _, cause, crashed := strings.Cut(text, "going to restart forever: "); crashed {
			return cause
		}
		switch {
		case text == "Health check successful":
			return ""
		case e.GetState() == "Failed":
			return text
		}
	}
	return ""
}
