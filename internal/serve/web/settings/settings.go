package settings

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

type settingsData struct {
	Settings      records.AppSettings
	Version       string
	Talos         string // newest supported version
	Kubernetes    string
	Actor         string
	Key           records.SSHKey
	AddressChecks []client.AddressCheck // nil unless the check was requested
}

func (s *Site) LoadSettingsPage(r *http.Request) (page.View, error) {
	d := settingsData{
		Settings: s.Settings, Version: s.Version, Talos: machineconfig.NewestTalos(), Kubernetes: machineconfig.DefaultKubernetes(),
		Actor: access.Actor(r.Context()), Key: records.PublicSSHKey(s.RescueKey),
	}

	v := page.View{
		Title: "Settings", Section: "/settings", Address: "/settings",
		Body: func([]fleet.LogLine) templ.Component { return settingsPage(d) },
		Commands: []page.Command{
			{Label: "Print the version", CLI: "version", API: "GET /api/v1/version"},
			{Label: "Test the public URL", CLI: "address check", API: "POST /api/v1/address/check"},
			{Label: "Show the rescue SSH key", CLI: "ssh-key show", API: "GET /api/v1/ssh-key"},
			{Label: "Export the fleet", CLI: "export", API: "POST /api/v1/fleet/export {}"},
			{Label: "List events", CLI: "event list", API: "GET /api/v1/events"},
		},
	}

	if page.WantsFreshQuery(r) && page.May(r.Context(), "check-address", rights.Everywhere) {
		d.AddressChecks = s.InstallOps.CheckPublicAddress(r.Context())
		v.Address = "/settings?ask=now"
	}
	return v, nil
}

// DownloadFleet sends the export without secrets.
func (s *Site) DownloadFleet(w http.ResponseWriter, r *http.Request) error {
	export, err := s.Files.Export(r.Context(), access.Actor(r.Context()), client.ExportRequest{})
	if err != nil {
		return err
	}
	page.ServeDownload(w, "application/yaml", "fleet.yaml", []byte(export.Fleet))
	return nil
}
