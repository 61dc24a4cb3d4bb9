package installs

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// wizardDisksData is the step of the disks.
type wizardDisksData struct {
	wizardData

	Standing fleet.DiskPolicy // chosen, or what the servers' clusters have
	Rows     []diskRow
}

// diskRow is one server with its disks.
type diskRow struct {
	Server  fleet.Server
	Outlook []install.DiskChoice // none: its disks are not known
	Single  bool                 // one disk of 10 GB or more: none need be chosen
}

// unknown are servers that never said what disks they have.
func (d wizardDisksData) unknown() []string {
	var all []string
	for _, row := range d.Rows {
		if row.Server.Facts.At.IsZero() && row.Server.Provider != fleet.Manual {
			all = append(all, row.Server.ID)
		}
	}
	return all
}

// chosen is what the choice of disks stands at: a disk, byRule, or "" for the only one.
func (d diskRow) chosen(ctx context.Context) string {
	standing := d.Server.Assignment.InstallDisk
	switch {
	case strings.HasPrefix(standing, fleet.DiskRulePrefix):
		standing = records.DiskByRule
	case standing == "" && !d.Single:
		standing = d.best()
	}
	return page.FieldValue(ctx, "wizard-disks", "disk-"+d.Server.ID, standing)
}

// best is the disk that is proposed where several will do: none, if they are alike.
func (d diskRow) best() string {
	disk, err := fleet.ChooseDisk(d.Server.Name, fleet.DiskRulePrefix+"smallest", d.Server.Facts.Disks)
	if err != nil {
		return ""
	}
	return disk.ID()
}

// rule is what the field for a rule shows.
func (d diskRow) rule() string {
	if strings.HasPrefix(d.Server.Assignment.InstallDisk, fleet.DiskRulePrefix) {
		return d.Server.Assignment.InstallDisk
	}
	return ""
}

// WizardDisks is the step of the disks: what is on each, and what may be overwritten.
func (s *Site) WizardDisks(r *http.Request) (page.View, error) {
	ctx := r.Context()
	var d wizardDisksData
	var err error
	if d.wizardData, err = s.wizardServers(ctx, wizardOf(r), "/install/disks"); err != nil {
		return page.View{}, err
	}

	policies, err := s.policies(ctx)
	if err != nil {
		return page.View{}, err
	}
	d.Standing = fleet.DiskPolicy(d.Policy)

	for _, v := range d.Servers {
		row := diskRow{Server: v}
		if v.Assignment.Assigned() {
			if row.Outlook, err = s.Operations.DiskChoices(ctx, v, d.options()); err != nil {
				return page.View{}, err
			}
		}
		_, err := fleet.ChooseDisk(v.Name, "", v.Facts.Disks)
		row.Single = err == nil
		d.Rows = append(d.Rows, row)
		if d.Policy == "" {
			d.Standing = careful(d.Standing, policies.of(v))
		}
	}

	return d.view(page.View{
		Body: func([]fleet.LogLine) templ.Component { return wizardDisksPage(d) }, Parts: diskParts(d), ReloadOn: page.MatchTables("servers"),
		Sheet:    func() (page.Sheet, error) { return disksSheet(d), nil },
		Commands: disksSame(d),
	}), nil
}

// clusterPolicies are the disk policies of clusters, by id.
type clusterPolicies map[string]fleet.DiskPolicy

func (s *Site) policies(ctx context.Context) (clusterPolicies, error) {
	all, err := s.Store.Clusters(ctx)
	out := clusterPolicies{}
	for _, c := range all {
		out[c.ID] = c.DiskPolicy
	}
	return out, err
}

// of is the policy that an install of a server goes by if none is asked for.
func (c clusterPolicies) of(v fleet.Server) fleet.DiskPolicy {
	return cmp.Or(v.Assignment.DiskPolicy, c[v.Assignment.ClusterID], fleet.CleanOnly)
}

// careful is the one of two policies that overwrites less; "" is no policy yet.
func careful(a, b fleet.DiskPolicy) fleet.DiskPolicy {
	for _, p := range install.DiskPolicies() {
		if a == p || b == p {
			return p
		}
	}
	return fleet.CleanOnly
}

// diskParts are renewed when a rescue system has read the disks.
func diskParts(d wizardDisksData) []page.Part {
	if len(d.Rows) > singly {
		return []page.Part{{ID: "disk-groups", Key: page.HashKey(diskGroups(d.Rows)), Component: diskGroupList(d)}}
	}
	parts := make([]page.Part, 0, len(d.Rows))
	for _, row := range d.Rows {
		key := page.HashKey([]any{row.Server.Facts.Disks, row.Server.Assignment, row.Outlook})
		parts = append(parts, page.Part{ID: "disks-" + row.Server.ID, Key: key, Component: disksOfServer(row)})
	}
	return parts
}

func disksSheet(d wizardDisksData) page.Sheet {
	out := page.Sheet{Name: "disks", NoFooterLink: true, Columns: []string{"server", "disk", "id", "serial", "model", "bytes", "contents", "clean-only", "wipe-ours", "wipe-all"}}
	for _, row := range d.Rows {
		for _, l := range row.Outlook {
			line := []string{row.Server.Name, l.Disk.Name, l.Disk.ID(), l.Disk.Serial, l.Disk.Model, page.FormatDiskSize(l.Disk.SizeBytes), page.DescribeContents(l.Disk)}
			for _, p := range install.DiskPolicies() {
				line = append(line, verdict(l, p).Text)
			}
			out.Rows = append(out.Rows, line)
		}
	}
	return out
}

func disksSame(d wizardDisksData) []page.Command {
	if len(d.Servers) == 0 {
		return nil
	}
	v := d.Servers[0]
	return []page.Command{
		{Label: "Read the disks in the rescue system", CLI: "server rescue " + d.names(), API: "POST /api/v1/servers/" + v.ID + "/rescue"},
		{Label: "Choose the disk of " + v.Name, CLI: "server assign " + v.Name + " --disk 'rule:smallest,transport=nvme'", API: "PATCH /api/v1/servers/" + v.ID + `/assignment {"installDisk": "rule:smallest,transport=nvme"}`},
	}
}

// consequence is what a policy would do if Talos went to a disk.
type consequence struct {
	Tone page.Tone
	Word string
	Text string // one sentence
}

// verdict says what a policy does to the disks of a machine, as they are known now.
func verdict(l install.DiskChoice, p fleet.DiskPolicy) consequence {
	if l.Problem != "" {
		return consequence{page.Attention, "Cannot", page.Capitalize(l.Problem)}
	}
	c := l.Outcome(p)
	own := cmp.Or(l.Disk.Serial, l.Disk.WWID, l.Disk.Name)
	var others []string
	for _, loss := range c.Losses {
		if loss.Disk != own {
			others = append(others, loss.Disk)
		}
	}

	asked, also := strings.Join(c.ToConfirm, " and "), ""
	if len(others) > 0 {
		also = " " + page.Capitalize(strings.Join(others, " and ")) + " changes, too."
	}
	switch {
	case c.Installed && len(c.ToConfirm) > 0:
		return consequence{page.Attention, "Asks", "Talos is installed on it already, with the data of an earlier node. It asks before the node starts with that."}
	case c.Installed:
		return consequence{page.Ok, "Nothing is lost", "Talos is installed on it already. The node is upgraded if its version or schematic differs."}
	case len(c.Losses) == 0 && l.Disk.Stale:
		return consequence{page.Ok, "Nothing is lost", "The disk was blank before the last install, which wrote another one."}
	case len(c.Losses) == 0:
		return consequence{page.Ok, "Nothing is lost", "The disk is blank."}
	case len(c.ToConfirm) == 0 && c.StockSystem != "" && p != fleet.WipeAll:
		return consequence{page.Ok, "Nothing of yours is lost", "Only " + c.StockSystem + " is on it, as its provider put it there: nobody has worked with it." + also}
	case len(c.ToConfirm) > 0 && len(c.Notes) > 0:
		return consequence{page.Attention, "Asks", "It stops and asks before it touches " + asked + ": " + strings.Join(c.Notes, "; ") + "."}
	case len(c.ToConfirm) > 0:
		return consequence{page.Attention, "Asks", "It stops and asks before it touches " + asked + "."}
	case l.Disk.IsBlank():
		return consequence{page.Attention, "Hides", "The disk is blank. What would be booted from " + strings.Join(others, " and ") + " is hidden; nothing of it is lost."}
	case p == fleet.WipeOurs:
		return consequence{page.Broken, "Overwrites", "An install of ours wrote " + own + ": it is overwritten without a question." + also}
	}

	return consequence{page.Broken, "Overwrites", "Everything on " + own + " is lost without a question." + also}
}

// policyTitle and policyText are what a disk policy is called, and what it does.
func policyTitle(p fleet.DiskPolicy) string {
	return map[fleet.DiskPolicy]string{fleet.CleanOnly: "Blank disks only", fleet.WipeOurs: "Also our own installs", fleet.WipeAll: "Whatever is there"}[p]
}

func policyText(p fleet.DiskPolicy) string {
	return map[fleet.DiskPolicy]string{
		fleet.CleanOnly: "An install stops and asks before it writes to a disk that is not blank.",
		fleet.WipeOurs:  "A disk that our install wrote on this server is overwritten. For others it asks.",
		fleet.WipeAll:   "The chosen disk is overwritten with all its data, without a question.",
	}[p]
}

// WizardChooseDisks keeps which disk of each server Talos goes to.
func (s *Site) WizardChooseDisks(w http.ResponseWriter, r *http.Request) error {
	next := wizardOf(r)
	if err := fleet.DiskPolicy(next.Policy).Check(); err != nil {
		return s.RejectForm(w, r, s.WizardDisks, err)
	}
	refused := s.ForEachServer(r, next.Refs, func(v fleet.Server) error {
		disk, said := diskSaid(r, v)
		if !said || v.Assignment.InstallDisk == disk {
			return nil
		}
		_, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), v.ID, client.AssignmentChange{InstallDisk: &disk})
		return err
	})
	if refused.Err != nil {
		return s.RejectForm(w, withRefusals(r, refused.RowErrors), s.WizardDisks, refused.Err)
	}
	http.Redirect(w, r, next.address("/install/boot"), http.StatusSeeOther)
	return nil
}
