package teardown

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func (o *clusters) destroyClusterQuestion(ctx context.Context, req destroyClusterRequest) (fleet.Question, error) {
	c := req.Cluster
	q := fleet.Question{Title: "Destroy cluster " + c.Name + "?", Answers: []string{c.Name}}
	d, err := o.findDoomed(ctx, req)
	if err != nil {
		return q, err
	}
	if err := o.findResources(ctx, req, &d); err != nil {
		return q, err
	}
	backups, err := o.Store.Backups(ctx, c.ID)
	if err != nil {
		return q, err
	}
	plan, err := o.Store.BackupPlan(ctx, c.ID)
	if err != nil {
		return q, err
	}

	p := d.plan(req.Options)
	p.Summary, p.Notes = q.Title, append(p.Notes, describeBackupFiles(plan, backups))
	req.SetResources(p)
	q.Text = strings.Join(describeDestruction(p), "\n")
	return q, nil
}

func (d doomedCluster) plan(options verb.DestroyClusterOptions) (p client.ResourcePlan) {
	for _, s := range slices.Concat(d.Servers, d.Wipe) {
		if p.Rows = append(p.Rows, s.row); s.ID != "" {
			p.Consent.Delete = append(p.Consent.Delete, s.Name)
		}
	}
	slices.SortFunc(p.Rows, func(a, b client.ResourceChange) int { return fleet.CompareNames(a.Name, b.Name) })
	if len(p.Rows) == 0 {
		p.Notes = []string{"It has no servers."}
	} else {
		p.Workloads = []string{"etcd and all pods are permanently lost. Node pools are removed, and installs are cancelled."}
	}
	if len(d.Wipe) > 0 {
		p.Notes = append(p.Notes, "An unreachable node is restarted before it is wiped. User volumes are kept.")
	}

	p.Rows = slices.Concat(p.Rows, ResourceRows(client.ActionDelete, d.Delete), ResourceRows(client.ActionKeep, d.Stays))
	if options.DeleteRecord {
		p.Notes = append(p.Notes, "The cluster record is deleted, with its secrets, patches and stored etcd snapshots.")
	} else {
		p.Notes = append(p.Notes, "The cluster record is kept, with its secrets and patches.")
	}
	if d.unreachable {
		p.Warnings = append(p.Warnings, "The Kubernetes API is unreachable. Unless it responds when the deletion starts, "+
			"the load balancers of Services cannot be identified, and are kept.")
	}
	if len(d.Stays) > 0 {
		p.Warnings = append(p.Warnings, DescribeStaying(d.Stays))
	}
	if !options.DeleteVolumes && slices.ContainsFunc(d.Stays, func(r provider.Resource) bool { return r.Kind == provider.Volume }) {
		p.Notes = append(p.Notes, "Volumes are kept. Delete them now with --delete-volumes, or later with talos-manager orphan delete.")
	}
	return p
}

// ResourceRows returns a row for each resource.
func ResourceRows(action string, all []provider.Resource) []client.ResourceChange {
	return lists.Map(all, func(r provider.Resource) client.ResourceChange {
		return client.ResourceChange{
			Kind: string(r.Kind), Name: r.Name, Action: action, Before: r.Detail, Monthly: resourceplan.Price(r.Monthly),
		}
	})
}

// describeDestruction returns the lines of the question. It names every resource that is deleted, however many there are.
func describeDestruction(p client.ResourcePlan) []string {
	servers, resources := map[string][]string{}, []string{}
	for _, row := range p.Rows {
		switch {
		case row.Kind == resourceplan.ControlPlane || row.Kind == resourceplan.Worker:
			servers[row.Action] = append(servers[row.Action], row.Name)
		case row.Action == client.ActionDelete:
			price := describePrice(fleet.Price(row.Monthly))
			resources = append(resources, fmt.Sprintf("%s %s (%s) %s", resourceplan.KindTitle(row), row.Name, row.Before, price))
		}
	}

	lines := []string{p.Summary}
	list := func(intro string, names []string, limit int) {
		if len(names) > 0 {
			lines = append(lines, intro+": "+fleet.JoinTruncated(names, limit)+".")
		}
	}
	list("These servers are deleted at Hetzner, with their disks and firewalls", servers[client.ActionDelete], maxNamesInPlan)
	list("These unfilled orders are cancelled", servers[client.ActionCancel], maxNamesInPlan)
	list("These servers are reset and unassigned", servers[client.ActionWipe], maxNamesInPlan)
	list("These resources are permanently deleted (prices per month)", resources, len(resources))
	return slices.Concat(lines, p.Workloads, p.Notes, p.Warnings)
}

func describeBackupFiles(plan fleet.BackupPlan, backups []fleet.Backup) string {
	var destinations []string
	if plan.Destination != "" { // it may have files that the records lack
		destinations = append(destinations, plan.Destination)
	}
	for _, b := range backups {
		destinations = append(destinations, b.Destination)
	}
	if len(destinations) == 0 {
		return "It has no backup files."
	}
	slices.Sort(destinations)
	return "Its backup files stay in " + strings.Join(slices.Compact(destinations), " and ") + "."
}
