package teardown

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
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

	record := "The cluster record is kept, with its secrets and patches."
	if req.Options.DeleteRecord {
		record = "The cluster record is deleted, with its secrets, patches and stored etcd snapshots."
	}
	lines := append([]string{q.Title}, d.describe()...)
	for _, line := range d.describeResources() {
		lines = append(lines, strings.TrimSpace(req.Warn(line)))
	}
	lines = append(lines, record, describeBackupFiles(plan, backups))
	if len(d.Stays) > 0 {
		lines = append(lines, strings.TrimSpace(req.Warn(DescribeStaying(d.Stays))))
	}
	q.Text = strings.Join(lines, "\n")
	return q, nil
}

func (d doomedCluster) describe() (lines []string) {
	list := func(format string, servers []doomedServer, exist bool) {
		var names []string
		for _, s := range servers {
			if (s.ID != "") == exist {
				names = append(names, s.Name)
			}
		}
		if slices.SortFunc(names, fleet.CompareNames); len(names) > 0 {
			lines = append(lines, fmt.Sprintf(format, fleet.JoinTruncated(names, maxNamesInPlan)))
		}
	}
	list("These servers are deleted at Hetzner, with their disks and firewalls: %s.", d.Servers, true)
	list("These unfilled orders are cancelled: %s.", d.Servers, false)
	list("These servers are reset and unassigned: %s. An unreachable node is restarted first. User volumes are kept.", d.Wipe, true)
	if len(lines) == 0 {
		return []string{"It has no servers."}
	}
	return append(lines, "etcd and all pods are permanently lost. Node pools are removed, and installs are cancelled.")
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
