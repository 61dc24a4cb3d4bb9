package term

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ShareTokenUsage is the help text of --share-token.
const ShareTokenUsage = "allow storing the Hetzner API token in the cluster; --yes does not imply this"

// ConfirmTokenSharing shows the manager's warning about the Hetzner API token, and asks for consent unless
// --share-token gave it. An empty warning means that no consent is needed. --yes never answers this prompt, because
// scripts pass it by habit, and the token opens the whole project.
func (tm *Terminal) ConfirmTokenSharing(ctx context.Context, warning string, shareToken bool) error {
	if warning == "" {
		return nil
	}
	tm.NoteWrapped(warning)
	if shareToken {
		return nil
	}
	if !tm.IsInteractive() {
		return fleet.Errorf(fleet.Refused, "storing the Hetzner API token in the cluster needs its own confirmation").
			WithHint("add --share-token; --yes does not imply it")
	}
	return tm.ConfirmYes(ctx, "Store the Hetzner API token in the cluster?")
}
