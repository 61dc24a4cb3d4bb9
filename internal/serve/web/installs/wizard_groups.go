package installs

import (
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// maxUngrouped is the number of servers up to which each has its own row of disks.
const maxUngrouped = 12

// diskGroup is a row of the plan's page: one server, or several with equal disks and contents. One choice holds for all of them.
type diskGroup struct {
	Members []serverDisks
	Chosen  int // index of the ticked disk, or -1
}

// groupServers returns the rows for these servers. chosen holds the keys of the ticked disks, by field name.
func groupServers(all []serverDisks, chosen map[string]string) []diskGroup {
	var groups []diskGroup
	indexes := map[string]int{}
	for _, d := range all {
		key := d.Server.ID
		if len(all) > maxUngrouped {
			key = d.groupKey()
		}
		if _, ok := indexes[key]; !ok {
			indexes[key], groups = len(groups), append(groups, diskGroup{})
		}
		g := &groups[indexes[key]]
		g.Members = append(g.Members, d)
	}

	for i := range groups {
		g := &groups[i]
		if g.Chosen = g.findDisk(chosen[g.fieldName()]); g.Chosen < 0 {
			g.Chosen = g.first().proposedDisk()
		}
	}
	return groups
}

// groupKey is equal for servers whose rows differ only in names and serial numbers.
func (d serverDisks) groupKey() string {
	key := []any{d.Server.Provider == fleet.Manual, d.Server.Facts.At.IsZero(), d.isReading(), d.proposedDisk()}
	if d.Reading.State.IsFinal() || d.Reading.State == fleet.Asking {
		key = append(key, d.Reading.State, d.Reading.Step, d.Reading.Cause.Code)
	}
	for _, o := range d.Disks {
		key = append(key, o.Disk.Name, o.Disk.SizeBytes, o.Disk.Model, o.isUsable(), o.DeletesData, o.Contents, o.SideEffects)
	}
	return page.HashKey(key)
}

func (g diskGroup) first() serverDisks { return g.Members[0] }

func (g diskGroup) servers() (all []fleet.Server) {
	for _, m := range g.Members {
		all = append(all, m.Server)
	}
	return all
}

func (g diskGroup) title() string {
	if len(g.Members) == 1 {
		return g.first().Server.Name
	}
	return fleet.FormatCount(len(g.Members), "server")
}

func (g diskGroup) fieldName() string { return diskFieldPrefix + g.first().Server.ID }

// diskKey returns the form value of disk i. It covers the servers, their disks' serial numbers and the contents, so a choice
// becomes invalid if any of them changes after the page was shown.
func (g diskGroup) diskKey(i int) string {
	var key []any
	for _, m := range g.Members {
		o := m.Disks[i]
		key = append(key, m.Server.ID, o.Disk.Name, o.Disk.ID(), o.Disk.Serial, o.DeletesData, o.Confirmation)
	}
	return page.HashKey(key)
}

// findDisk returns the index of the usable disk with this key, or -1.
func (g diskGroup) findDisk(key string) int {
	for i, o := range g.first().Disks {
		if o.isUsable() && g.diskKey(i) == key {
			return i
		}
	}
	return -1
}

func (g diskGroup) hasUsableDisk() bool {
	return slices.ContainsFunc(g.first().Disks, diskOption.isUsable)
}

func (g diskGroup) hasData() bool {
	return slices.ContainsFunc(g.first().Disks, func(o diskOption) bool { return o.DeletesData })
}

// isOutdated reports whether the disks may well have changed since they were read.
func (g diskGroup) isOutdated() bool {
	return slices.ContainsFunc(g.servers(), func(v fleet.Server) bool {
		return time.Since(v.Facts.At) > time.Hour || v.Facts.At.Before(v.Installed.At)
	})
}

func (g diskGroup) readButtonLabel() string {
	whose := fleet.Plural(len(g.Members), "its", "their")
	if g.first().Server.Provider == fleet.Manual {
		return "Inspect " + whose + " disks"
	}
	return "Restart " + g.title() + " and inspect " + whose + " disks"
}

// serials lists the serial numbers of a server's disks.
func (d serverDisks) serials() string {
	var all []string
	for _, o := range d.Disks {
		all = append(all, strings.TrimSpace(o.Disk.Name+" "+o.Disk.Serial))
	}
	return strings.Join(all, ", ")
}
