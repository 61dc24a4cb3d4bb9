package installs

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// StartInstalls handles the plan's button. It starts nothing unless every server has a chosen disk and every loss is confirmed.
// After that, a refused server does not stop the others.
func (s *Site) StartInstalls(w http.ResponseWriter, r *http.Request) error {
	d, err := s.loadDisks(r)
	if redirect, ok := errors.AsType[page.RedirectError](err); ok {
		http.Redirect(w, r, redirect.To, http.StatusSeeOther)
		return nil
	}
	if err != nil {
		return err
	}
	ids := slices.DeleteFunc(records.ServerIDs(d.Servers), func(id string) bool { return slices.Contains(r.PostForm["skip"], id) })
	disks, err := d.confirmedDisks(r, ids)
	if err != nil {
		return s.RejectForm(w, r, s.LoadPlanPage, err)
	}

	result := s.ForEachServer(r, ids, func(v fleet.Server) error {
		op, err := s.startInstall(r.Context(), v, disks[v.ID], d.Options)
		if err == nil {
			d.Started = append(d.Started, op.ID)
		}
		return err
	})
	if result.Err != nil {
		done := records.ServerIDs(result.Done)
		r.PostForm["server"] = slices.DeleteFunc(records.ServerIDs(d.Servers), func(id string) bool { return slices.Contains(done, id) })
		r.PostForm["started"] = d.Started
		return s.RejectForm(w, withRowErrors(r, result.RowErrors), s.LoadPlanPage, result.Err)
	}
	s.DeleteSentForm(r)
	http.Redirect(w, r, progress.InstallsURL(d.Started...), http.StatusSeeOther)
	return nil
}

// confirmedDisks returns the disks that the form chooses for the servers ids, by server id. It accepts only the disks and
// contents that the page showed, and requires the typed word if data may be deleted.
func (d planData) confirmedDisks(r *http.Request, ids []string) (map[string]diskOption, error) {
	if err := cmp.Or(d.checkUnchanged(), d.OptionsErr); err != nil {
		return nil, err
	}
	disks, deletes := map[string]diskOption{}, d.Options.DiskPolicy == fleet.WipeAll
	for _, g := range d.Groups {
		key := d.Disks[g.fieldName()]
		i := g.findDisk(key)
		for _, m := range g.Members {
			switch {
			case !slices.Contains(ids, m.Server.ID):
				continue
			case key == "":
				return nil, fleet.Errorf(fleet.Invalid, "no disk is selected for %s", g.title()).WithHint("select one under “Install disks”")
			case i < 0:
				return nil, fleet.Errorf(fleet.Conflict, "the disks of %s changed after you reviewed them", g.title()).WithHint("review them again; nothing was started")
			}
			disks[m.Server.ID] = m.Disks[i]
			deletes = deletes || m.Disks[i].DeletesData
		}
	}

	if deletes {
		return disks, page.CheckConfirmation(r, "delete data on the servers of "+cmp.Or(d.Cluster, "these clusters"), d.confirmationWord())
	}
	return disks, nil
}

func (s *Site) startInstall(ctx context.Context, v fleet.Server, disk diskOption, options install.Options) (fleet.Operation, error) {
	if disk.DeletesData { // before the disk is saved; an empty one is the operator's choice, as it is in the install's question
		if err := rights.CheckAction(ctx, "assign-server", v.Assignment.ClusterID); err != nil {
			return fleet.Operation{}, err
		}
	}
	if id := disk.Disk.ID(); id != v.Assignment.InstallDisk {
		change := client.AssignmentChange{InstallDisk: &id, Draft: v.Assignment.Draft}
		if _, err := s.Manager.Assign(ctx, access.Actor(ctx), v.ID, change); err != nil {
			return fleet.Operation{}, err
		}
	}
	options.Confirmed = disk.Confirmation
	return s.InstallOps.Install(ctx, access.Actor(ctx), v.ID, options)
}
