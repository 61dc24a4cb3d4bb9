package talos

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// isItself refuses a node that is neither the machine nor has the name that whoever opened it wants: addresses move, and what is deleted is gone.
func (n *Node) isItself(ctx context.Context) error {
	if n.Wants.UUID == "" {
		return nil
	}
	is, err := n.Identity(ctx)
	if err != nil || strings.EqualFold(is.UUID, n.Wants.UUID) || is.Hostname == n.Wants.Hostname { // its board may have been exchanged
		return err
	}
	return fleet.Errorf(fleet.Refused, "another node answers at %s: %s, and not %s", n.Address, is.Hostname, n.Wants.Hostname).
		WithHint("nothing was deleted. Check whose address this is")
}
