package actions

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// fitDestroy rewrites the verb of a request to destroy a server, because the verb describes both outcomes. The dry run checks the
// server's labels, too, and has the last word.
func (s *Site) fitDestroy(ctx context.Context, req *request) error {
	if req.Kind != verb.Destroy.Kind {
		return nil
	}
	order, err := s.OrderOf(ctx, req.server)
	switch {
	case order.ID == "":
		req.Page.Summary = "The manager did not create this server, so it does not delete it. The server is wiped and leaves its cluster. It stays at its provider and is still billed."
		req.Page.Heading, req.Loses = "Wipe and release %s", "everything on its system disk, including local pod volumes."
	case req.server.IsNode():
		req.Page.Summary = "The manager created this server. It leaves its cluster and is deleted at Hetzner."
	default:
		req.Page.Summary = "The manager created this server, and deletes it at Hetzner."
	}
	return err
}
