package installs

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// singly is up to how many servers the wizard's steps have fields for each; more are shown in groups of those that are alike.
const singly = 20

// diskGroup are servers with the same disks, of which the same was said.
type diskGroup struct {
	ID      string // of its field
	Servers []fleet.Server
	Disks   []string // "512 GB SAMSUNG MZVL2512"; none: they are not known
	Goes    string   // where Talos goes
	Rule    string   // that chooses it, "" if none does
	Becomes map[fleet.DiskPolicy]page.Shares
}

// diskGroups gathers servers that are alike, the largest group first.
func diskGroups(rows []diskRow) []diskGroup {
	var all []diskGroup
	for _, row := range rows {
		id := diskGroupOf(row.Server)
		i := slices.IndexFunc(all, func(g diskGroup) bool { return g.ID == id })
		if i < 0 {
			i, all = len(all), append(all, diskGroup{ID: id, Disks: disksOf(row.Server), Rule: row.rule(), Goes: row.goes(), Becomes: map[fleet.DiskPolicy]page.Shares{}})
		}
		all[i].Servers = append(all[i].Servers, row.Server)
		for _, p := range install.DiskPolicies() {
			sum := all[i].Becomes[p]
			becomes := row.becomes(p)
			sum.Add(page.Share{Tone: becomes.Tone, Label: becomes.Word})
			all[i].Becomes[p] = sum
		}
	}
	slices.SortStableFunc(all, func(a, b diskGroup) int { return cmp.Compare(len(b.Servers), len(a.Servers)) })
	return all
}

func disksOf(v fleet.Server) []string {
	var all []string
	for _, d := range v.Facts.Disks {
		all = append(all, page.JoinNonEmpty(page.FormatDiskSize(d.SizeBytes), d.Model))
	}
	slices.Sort(all)
	return all
}

// diskGroupOf is the same for servers that are alike.
func diskGroupOf(v fleet.Server) string {
	chosen := v.Assignment.InstallDisk
	if chosen != "" && !strings.HasPrefix(chosen, fleet.DiskRulePrefix) {
		chosen = "one"
	}
	return page.HashKey([]any{disksOf(v), chosen})
}

// goes says where Talos goes.
func (d diskRow) goes() string {
	switch wanted := d.Server.Assignment.InstallDisk; {
	case strings.HasPrefix(wanted, fleet.DiskRulePrefix):
		return "The disk that the rule picks"
	case wanted != "":
		return "The disk that was chosen for each"
	case d.Single:
		return "The only disk of 10 GB or more"
	case d.Server.Facts.At.IsZero():
		return "The only disk, else it asks"
	}
	return "It asks which one"
}

// becomes is what a policy does to the disk that Talos goes to.
func (d diskRow) becomes(p fleet.DiskPolicy) consequence {
	if d.Server.Facts.At.IsZero() {
		c, _ := unread(d.Server, p)
		return c
	}
	disk, err := fleet.ChooseDisk(d.Server.Name, d.Server.Assignment.InstallDisk, d.Server.Facts.Disks)
	i := slices.IndexFunc(d.Outlook, func(l install.DiskChoice) bool { return l.Disk.Name == disk.Name })
	if err != nil || i < 0 {
		return consequence{page.Attention, "Asks", ""}
	}
	return verdict(d.Outlook[i], p)
}

// diskSaid is the disk that a form names for a server; not said: it stays as it is.
func diskSaid(r *http.Request, v fleet.Server) (disk string, said bool) {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	if all := value("rule"); all != "" {
		return all, true
	}
	if group := "rule-" + diskGroupOf(v); r.PostForm.Has(group) {
		was := diskRow{Server: v}.rule()
		return value(group), value(group) != was
	}
	disk = value("disk-" + v.ID)
	if disk == records.DiskByRule {
		disk = value("rule-" + v.ID)
	}
	return disk, r.PostForm.Has("disk-" + v.ID)
}

// roleGroup are servers that are to have one role.
type roleGroup struct {
	Role    fleet.Role
	Servers []string
}

// roleGroups are the proposals in short.
func (d wizardClusterData) roleGroups() []roleGroup {
	all := []roleGroup{{Role: fleet.ControlPlane}, {Role: fleet.Worker}}
	for i, p := range d.Proposals {
		for g := range all {
			if all[g].Role == p.Role {
				all[g].Servers = append(all[g].Servers, d.Servers[i].Name)
			}
		}
	}
	return slices.DeleteFunc(all, func(g roleGroup) bool { return len(g.Servers) == 0 })
}

// fewNames are the first and the last of many names.
func fewNames(names []string) string {
	const most = 6
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s … %s", strings.Join(names[:most-1], ", "), names[len(names)-1])
}

// anyRefused says whether one of the servers was refused.
func anyRefused(ctx context.Context, all []fleet.Server) bool {
	return slices.ContainsFunc(all, func(v fleet.Server) bool { _, was := refusalOf(ctx, v.ID); return was })
}
