package configs

import (
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// LoadSettingsPage loads a config's settings other than patches: name, installer image and versions.
func (s *Site) LoadSettingsPage(r *http.Request) (page.View, error) {
	h, err := s.loadCheckedLayer(r, "/settings")
	if err != nil {
		return page.View{}, err
	}
	v := h.newView(
		"", configSettingsPage(h),
		page.Command{Label: "Rename it", CLI: "config update " + h.Name + " --name NAME", API: ""},
		page.Command{Label: "Delete it", CLI: "config delete " + h.Name, API: "DELETE /api/v1/configs/" + h.Ref.Owner},
	)
	return v.WithLiveParts(h.headerPart(), page.NewPart("config-forget", h, deleteConfigPanel)), nil
}

func (s *Site) RenameConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.Store.Config(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	c.Name = strings.TrimSpace(r.PostFormValue("name"))
	if c, err = s.Manager.SaveConfig(ctx, access.Actor(ctx), c); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, "/configs/"+c.ID+"/settings", "Renamed to "+c.Name)
}

// DeleteConfig deletes an unused config.
func (s *Site) DeleteConfig(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.Store.Config(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "delete config "+c.Name, c.Name); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	if err := s.Manager.DeleteConfig(ctx, access.Actor(ctx), c.ID); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, "/configs", "Deleted config "+c.Name)
}
