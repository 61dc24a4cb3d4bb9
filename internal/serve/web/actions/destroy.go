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
		req.Page.Summary = "The manager has not created this server, so it only lets go of it. It is wiped and leaves its cluster. It stays at its provider, and you go on paying for it."
		req.Page.Heading, req.Loses = "Wipe and let go of %s", "everything on its system disk, also the volumes that pods keep there."
	case req.server.IsNode():
		req.Page.Summary = "The manager has created this server. It leaves its cluster, and is deleted at Hetzner."
	default:
		req.Page.Summary = "The manager has created this server, and deletes it at Hetzner."
	}
	return err
}
