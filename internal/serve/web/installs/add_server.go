package installs

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// addServerData is the page that adds a server by hand.
type addServerData struct {
	Key    records.SSHKey
	Server fleet.Server // zero until one is added
}

// LoadAddServerPage loads the form that adds a server by hand, or the state of a server that was just added.
func (s *Site) LoadAddServerPage(r *http.Request) (page.View, error) {
	d := addServerData{Key: records.PublicSSHKey(s.RescueKey)}
	address := "/servers/add"
	if ref := r.FormValue("server"); ref != "" {
		var err error
		if d.Server, err = s.Store.Server(r.Context(), ref); err != nil {
			return page.View{}, err
		}
		if d.Server.Provider != fleet.Manual {
			return page.View{}, fleet.Errorf(fleet.Invalid, "server %s was not added manually", d.Server.Name).WithHint("its provider boots its rescue system")
		}
		address += "?server=" + d.Server.ID
	}
	return page.View{
		Title: "Add a server manually", Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: address,
		Body: func([]fleet.LogLine) templ.Component { return addServerPage(d) },
		Commands: []page.Command{
			{Label: "Add a server manually", CLI: "server add rack-7 198.51.100.7 --probe", API: `POST /api/v1/servers {"name": "rack-7", "address": "198.51.100.7"}`},
			{Label: "Probe it", CLI: "server probe rack-7", API: "POST /api/v1/servers/rack-7/probe"},
			{Label: "Show the manager's SSH key", CLI: "ssh-key show"},
		},
	}, nil
}

// AddServer stores a server by its address, and probes it.
func (s *Site) AddServer(w http.ResponseWriter, r *http.Request) error {
	n, err := field.ReadForm[client.NewServer](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAddServerPage, err)
	}
	v, err := s.Manager.AddServer(r.Context(), access.Actor(r.Context()), n)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAddServerPage, err)
	}
	return s.probeAndRedirect(w, r, v, "Added "+v.Name+". ")
}

// ProbeAddedServer probes a manually added server again.
func (s *Site) ProbeAddedServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Server(r.Context(), r.PostFormValue("server"))
	if err != nil {
		return err
	}
	return s.probeAndRedirect(w, r, v, "")
}

// probeAndRedirect probes v. It redirects to the server if Talos can be installed on it, and to the instructions otherwise.
func (s *Site) probeAndRedirect(w http.ResponseWriter, r *http.Request, v fleet.Server, prefix string) error {
	found, err := s.InstallOps.Probe(r.Context(), access.Actor(r.Context()), v.ID)
	if err != nil {
		return s.RejectForm(w, r, s.LoadAddServerPage, err)
	}
	text := prefix + fleet.Capitalize(page.PatternRedactor.String(found.Text))
	if found.Found == install.FoundRescue || found.Found == install.FoundMaintenance {
		return s.RedirectDone(w, r, "/servers/"+v.ID, text+": "+fleet.FormatCount(len(found.Facts.Disks), "disk")+" found")
	}
	if found.Hint != "" {
		text += ": " + found.Hint
	}
	return s.RedirectDone(w, r, "/servers/add?server="+v.ID, text)
}
