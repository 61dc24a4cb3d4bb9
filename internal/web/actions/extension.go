package actions

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/web/page"
)

func (s *Site) uploadedExtensionChoices(ctx context.Context) (all []page.Choice, err error) {
	uploads, err := s.Store.Extensions(ctx)
	for _, e := range uploads {
		all = append(all, page.Choice{Value: e.ID(), Name: e.Name + " " + e.Version, Meaning: "Uploaded " + page.FormatDateTime(e.CreatedAt) + " UTC"})
	}
	return all, err
}

// installedExtensionChoices lists the extensions in the target's own settings. Those of a server's cluster are removed there.
func (s *Site) installedExtensionChoices(ctx context.Context, req request) (all []page.Choice, err error) {
	uses, err := s.Store.ExtensionUses(ctx)
	for _, u := range uses {
		if u.OwnerID == req.targetID() {
			all = append(all, page.Choice{Value: u.Extension.Name, Name: u.Extension.Name, Meaning: u.Extension.Version})
		}
	}
	return all, err
}
