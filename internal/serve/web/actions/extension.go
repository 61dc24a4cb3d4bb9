package actions

import (
	"context"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func (s *Site) uploadedExtensionChoices(ctx context.Context) (all []page.Choice, err error) {
	uploads, err := s.Store.Extensions(ctx)
	for _, e := range uploads {
		all = append(all, page.Choice{Value: e.ID(), Name: e.Name + " " + e.Version, Meaning: e.ID() + ", uploaded " + page.FormatDateTime(e.CreatedAt) + " UTC"})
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

// noExtensionView replaces the page that removes an extension, if its target has none.
func (req request) noExtensionView() page.View {
	form := page.ActionForm{Title: req.Heading(req.targetName()), Back: req.targetURL(), Refusal: req.targetName() + " has no custom extensions."}
	if req.Target() == verb.Server {
		form.Refusal = req.targetName() + " has no custom extensions of its own. Remove cluster-wide extensions on the cluster’s page."
	}
	return req.inFrame(page.View{
		Address: req.address(), Commands: []page.Command{listExtensionsCommand()},
		Body: func([]fleet.LogLine) templ.Component { return page.ActionPage(form) },
	})
}

func listExtensionsCommand() page.Command {
	return page.Command{Label: "List the uploaded extensions", CLI: "extension list", API: "GET /api/v1/extensions"}
}
