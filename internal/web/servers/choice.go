package servers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// otherDisk is what the choice of install disks calls one that is not listed.
const otherDisk = "other"

// chosenDisk is the install disk that the assignment form shows as chosen.
func chosenDisk(ctx context.Context, d serverData) string {
	standing := d.Server.Assignment.InstallDisk
	switch {
	case strings.HasPrefix(standing, fleet.DiskRulePrefix):
		standing = records.DiskByRule
	case !listedDisk(d):
		standing = otherDisk
	}
	return page.FieldValue(ctx, "assign", "installDisk", standing)
}

// diskRule is the rule that the assignment form shows.
func diskRule(ctx context.Context, d serverData) string {
	rule, is := strings.CutPrefix(d.Server.Assignment.InstallDisk, fleet.DiskRulePrefix)
	if !is {
		rule = ""
	}
	return page.FieldValue(ctx, "assign", "diskRule", rule)
}

// listedDisk says whether the install disk is one of those the machine was seen to have, or none is set.
func listedDisk(d serverData) bool {
	for _, disk := range d.Server.Facts.Disks {
		if disk.ID() == d.Server.Assignment.InstallDisk {
			return true
		}
	}
	return d.Server.Assignment.InstallDisk == ""
}

// ephemeralOptions are where EPHEMERAL can go, by what the machine was seen to have.
func ephemeralOptions(s fleet.Server) []page.Option {
	all := []page.Option{{Value: "", Name: "On the install disk"}}
	for _, d := range s.Facts.Disks {
		if d.WWID != "" {
			all = append(all, page.Option{Value: "wwid:" + d.WWID, Name: fmt.Sprintf("%s, %s, %s (%s)", d.Name, page.FormatDiskSize(d.SizeBytes), d.Model, d.WWID)})
		}
	}
	for _, a := range s.Facts.Arrays {
		if a.Kind == "md" && a.ID != "" {
			all = append(all, page.Option{Value: "uuid:" + a.ID, Name: strings.TrimSpace("Array "+a.Name+" "+a.Level) + " (" + a.ID + ")"})
		}
	}
	is := s.Assignment.EphemeralDisk
	if !slices.ContainsFunc(all, func(o page.Option) bool { return o.Value == is }) {
		all = append(all, page.Option{Value: is, Name: "As it was set: " + is})
	}
	return all
}

// freeServers are those that can take the place of a node: in no cluster, and with the same processors.
func (s *Site) freeServers(ctx context.Context, node fleet.Server) ([]page.Option, error) {
	if !node.IsNode() {
		return nil, nil
	}
	all, err := s.Store.Servers(ctx, store.ServerFilter{Unassigned: true, States: []fleet.State{fleet.Known}, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	free := []page.Option{{Value: "", Name: "Choose a free server"}}
	for _, v := range all {
		if v.Architecture == node.Architecture {
			free = append(free, page.Option{Value: v.ID, Name: strings.Trim(v.Name+", "+v.Product+", "+v.Location, ", ")})
		}
	}
	return free, nil
}

// serverPolicies are what an install may overwrite without asking.
func serverPolicies() []page.Option {
	return append([]page.Option{{Value: "", Name: "As its cluster has it"}}, records.DiskPolicyOptions()...)
}

func vswitchTitle(v fleet.VSwitch) string { return fmt.Sprintf("%s, VLAN %d", v.Name, v.VLAN) }
