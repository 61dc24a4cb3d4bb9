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

// otherDisk is the form value for an install disk that is not listed.
const otherDisk = "other"

// selectedDisk returns the install disk that the assignment form preselects.
func selectedDisk(ctx context.Context, d serverData) string {
	current := d.Server.Assignment.InstallDisk
	switch {
	case strings.HasPrefix(current, fleet.DiskRulePrefix):
		current = records.DiskByRule
	case !isInstallDiskListed(d):
		current = otherDisk
	}
	return page.FieldValue(ctx, "assign", "installDisk", current)
}

// diskRule returns the disk rule that the assignment form shows.
func diskRule(ctx context.Context, d serverData) string {
	rule, ok := strings.CutPrefix(d.Server.Assignment.InstallDisk, fleet.DiskRulePrefix)
	if !ok {
		rule = ""
	}
	return page.FieldValue(ctx, "assign", "diskRule", rule)
}

// isInstallDiskListed reports whether the install disk is unset or among the server's known disks.
func isInstallDiskListed(d serverData) bool {
	for _, disk := range d.Server.Facts.Disks {
		if disk.ID() == d.Server.Assignment.InstallDisk {
			return true
		}
	}
	return d.Server.Assignment.InstallDisk == ""
}

// ephemeralOptions returns the known disks and arrays that can hold the EPHEMERAL volume.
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
	current := s.Assignment.EphemeralDisk
	if !slices.ContainsFunc(all, func(o page.Option) bool { return o.Value == current }) {
		all = append(all, page.Option{Value: current, Name: "As it was set: " + current})
	}
	return all
}

// replacementOptions returns the servers that can replace a node: unassigned, and of the same architecture.
func (s *Site) replacementOptions(ctx context.Context, node fleet.Server) ([]page.Option, error) {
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

// serverDiskPolicyOptions returns the disk policies, preceded by the option to inherit the cluster's.
func serverDiskPolicyOptions() []page.Option {
	return append([]page.Option{{Value: "", Name: "As its cluster has it"}}, records.DiskPolicyOptions()...)
}

func vswitchTitle(v fleet.VSwitch) string { return fmt.Sprintf("%s, VLAN %d", v.Name, v.VLAN) }
