package installs

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// wizardBootData is the step of how Talos and its config get there.
type wizardBootData struct {
	wizardData

	BadUUID []string    // names of servers whose board has no UUID that will do
	Problem page.Notice // what was chosen that cannot be; zero if all of it can
}

// WizardBoot is the step of how Talos and its config get to the machines.
func (s *Site) WizardBoot(r *http.Request) (page.View, error) {
	var d wizardBootData
	var err error
	if d.wizardData, err = s.wizardServers(r.Context(), wizardOf(r), "/install/boot"); err != nil {
		return page.View{}, err
	}
	if err := d.options().Check(); err != nil {
		d.Problem = page.ErrorNotice(err)
	}
	for _, v := range d.Servers {
		if !v.Facts.At.IsZero() && fleet.CheckUUID(v.Name, v.NodeUUID()) != nil {
			d.BadUUID = append(d.BadUUID, v.Name)
		}
	}
	return d.view(page.View{
		Body:     func([]fleet.LogLine) templ.Component { return wizardBootPage(d) },
		Commands: []page.Command{{Label: "What can be chosen here", CLI: "server install --help"}},
	}), nil
}

// way is one of the ways to choose from.
type way struct{ Value, Name, Text string }

func deliveries() []way {
	return []way{
		{"", "The machine fetches it", "The machine asks this manager once, with a code from its META partition. It must reach this manager."},
		{string(fleet.Push), "This manager sends it", "It goes to Talos in maintenance mode. For machines that cannot reach this manager."},
	}
}

func bootMethods() []way {
	return []way{
		{"", "From its disk", "The install writes the image to the disk and restarts the machine. This works everywhere."},
		{string(fleet.BootKexec), "By kexec, from the rescue system", "The rescue system starts Talos’ kernel, which installs itself. This saves one restart."},
		{string(fleet.BootAuto), "By kexec when restarts run short", "From the disk while the account has restarts left, then by kexec."},
	}
}
