package talos

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// ServiceError reads the last error of a service since it was last healthy, "" if it had none. The state of the moment does not tell it: a
// service that crashes is started again every few seconds, and runs for a moment each time.
func (n *Node) ServiceError(ctx context.Context, id string) (string, error) {
	resp, err := n.c.ServiceList(ctx)
	if err != nil {
		return "", n.fail("services", err)
	}
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetServices() {
			if s.GetId() == id {
				return lastError(s.GetEvents().GetEvents()), nil
			}
		}
	}
	return "", nil
}

// lastError reads events as Talos writes them (system/service_runner.go, system/runner/restart).
func lastError(events []*machine.ServiceEvent) string {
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
