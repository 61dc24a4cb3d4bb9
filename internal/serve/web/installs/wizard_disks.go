package installs

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// serverDisks is a server with the disks that Talos could go on.
type serverDisks struct {
	Server  fleet.Server
	Reading fleet.Operation // the operation that reads its disks, or that stopped before it did; zero if there is none
	Disks   []diskOption    // empty until they are read
}

// diskOption is a disk, and what an install on it would do.
type diskOption struct {
	Disk         fleet.Disk
	Problem      string // why Talos cannot go on it, or ""
	Contents     []string
	SideEffects  []string // on the server's other disks
	DeletesData  bool
	Confirmation string // for install.Options.Confirmed
}

func (s *Site) loadServerDisks(ctx context.Context, selected selection, c fleet.Cluster, v fleet.Server, options install.Options) (serverDisks, error) {
	d := serverDisks{Server: v}
	if selected.isReading(v) {
		d.Reading = selected.active[v.ID]
		return d, nil
	}
	if v.Facts.At.IsZero() {
		last, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: v.ID, Kind: verb.Rescue.Kind, Limit: 1})
		if len(last) > 0 {
			d.Reading = last[0]
		}
		return d, err
	}

	choices, err := s.InstallOps.DiskChoices(ctx, c, v, options)
	for _, choice := range choices {
		d.Disks = append(d.Disks, newDiskOption(choice, v.Facts.Disks))
	}
	return d, err
}

// newDiskOption describes a choice under the most careful policy, so that the page shows every loss whatever the policy is.
func newDiskOption(c install.DiskChoice, all []fleet.Disk) diskOption {
	outcome := c.Outcome(fleet.CleanOnly)
	o := diskOption{Disk: c.Disk, Problem: c.Problem, Confirmation: outcome.Confirmation}
	if c.Disk.SizeBytes < fleet.MinDiskBytes {
		o.Problem = "Too small for Talos"
	}
	switch {
	case o.Problem != "":
		return o
	case outcome.Installed:
		o.Contents = []string{"Talos is already installed, and is kept"}
		return o
	}

	for _, loss := range outcome.Losses {
		i := slices.IndexFunc(all, func(d fleet.Disk) bool { return slices.Contains([]string{d.Serial, d.WWID, d.Name}, loss.Disk) })
		for _, line := range loss.Lines {
			if all[i].Name == c.Disk.Name {
				o.Contents = append(o.Contents, fleet.Capitalize(line))
			} else {
				o.SideEffects = append(o.SideEffects, "On "+all[i].Name+": "+line)
			}
		}
	}
	switch {
	case c.Disk.IsBlank():
		o.Contents = []string{page.DescribeContents(c.Disk)}
		if len(o.SideEffects) > 0 { // a blank disk is in no array, so these are only boot conflicts
			o.Contents, o.SideEffects = append(o.Contents, "Other disks keep their data, but no longer boot"), nil
		}
	case outcome.StockSystem != "":
		o.Contents = []string{"Only the provider’s unused " + outcome.StockSystem}
	default:
		o.DeletesData = true
	}
	return o
}

func (o diskOption) isUsable() bool { return o.Problem == "" }

func (d serverDisks) isReading() bool { return d.Reading.ID != "" && !d.Reading.State.IsFinal() }

// proposedDisk returns the index of the disk that starts ticked, or -1. It is the assigned disk, else the smallest. It never
// holds data.
func (d serverDisks) proposedDisk() int {
	isSafe := func(o diskOption) bool { return o.isUsable() && !o.DeletesData }
	if wanted := d.Server.Assignment.InstallDisk; wanted != "" {
		if assigned, err := fleet.ChooseDisk(d.Server.Ref(), wanted, d.Server.Facts.Disks); err == nil {
			return slices.IndexFunc(d.Disks, func(o diskOption) bool { return o.Disk.Name == assigned.Name && isSafe(o) })
		}
	}
	best := -1
	for i, o := range d.Disks {
		if isSafe(o) && (best < 0 || o.Disk.SizeBytes < d.Disks[best].Disk.SizeBytes) {
			best = i
		}
	}
	return best
}
