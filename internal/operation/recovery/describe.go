package recovery

import (
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
)

const maxNames = 20 // in one sentence

// rebuildTerm tells the confirmed plan of a rebuild from that of a recovery on survivors.
const rebuildTerm = "new control planes"

// terms returns what the plan buys, wipes and deletes. The operation does nothing that its confirmed preview lacks.
func (p *plan) terms() []string {
	all := slices.Concat([]string{rebuildTerm}, ownershipTerms(p.Inherited))
	seen := map[string]int{}
	for _, row := range p.purchases {
		offer := fmt.Sprintf("%s for %s", row.Kind, row.Monthly.Net)
		seen[offer]++
		all = append(all, fmt.Sprintf("purchase %d of a %s", seen[offer], offer))
	}
	for _, s := range p.Lost {
		if s.DeleteAfter {
			all = append(all, "the deletion of "+s.Name)
		} else if !s.IsDeleted {
			all = append(all, "the loss of "+s.Name)
		}
	}
	return all
}

func (p *plan) describe(now time.Time) client.ResourcePlan {
	c := p.req.Cluster
	out := client.ResourcePlan{
		Summary: fmt.Sprintf("Cluster %s is restored from %s, taken %s.", c.Name, p.snapshot.Source, p.snapshot.DescribeAge(now)),
		Rows:    ownershipRows(p.inheritance),
		Workloads: []string{
			"Kubernetes changes after the backup are lost. Cloud volumes keep their current data; local volumes of lost servers do not.",
		},
		Warnings: slices.Clone(p.warnings),
		Consent:  client.Consent{Monthly: resourceplan.Price(p.monthly)},
	}
	p.describeLost(&out)
	for _, o := range p.unfilled {
		out.Rows = append(out.Rows, resourceplan.Cancel(cloud.DescribeOrder(o, c.Name)))
	}
	for _, s := range p.successors {
		out.Rows = append(out.Rows, serverRow(s.Server, s.role, client.ActionKeep))
	}
	for _, s := range p.named {
		row := serverRow(s, fleet.ControlPlane, client.ActionInstall)
		out.Rows, out.Consent.Delete = append(out.Rows, row), append(out.Consent.Delete, s.Name)
	}
	out.Rows = append(out.Rows, p.purchases...)

	if len(p.silent) > 0 {
		out.Warnings = append(out.Warnings, "These workers do not answer: "+fleet.JoinTruncated(p.silent, maxNames)+
			". They stay in the cluster, and are not wiped or replaced. One that has rebooted answers only once a control plane is back. "+
			"If one is lost for good, power it off and add it to --lost.")
	}
	for _, refill := range lists.Filter(p.Pools, func(r poolRefill) bool { return r.Order == 0 }) {
		out.Notes = append(out.Notes, "Node pool "+refill.Name+" resumes with its surviving servers.")
	}
	p.describeEndpoint(&out)
	return out
}

func serverRow(s fleet.Server, role fleet.Role, action string) client.ResourceChange {
	return client.ResourceChange{
		Kind: resourceplan.KindOf(role), Name: s.Name, Action: action, Before: resourceplan.Describe(s.Product, s.Location),
	}
}

func (p *plan) describeLost(out *client.ResourcePlan) {
	var kept []string
	for i, s := range p.gone {
		row := serverRow(s.Server, s.role, client.ActionDetach)
		row.Monthly = resourceplan.Price(s.own.Order.Agreed)
		switch l := p.Lost[i]; {
		case l.Reinstall:
			out.Warnings = append(out.Warnings, s.Name+" is installed again. Its etcd data is lost, and may be newer than the backup.")
			continue
		case l.IsDeleted:
			row.Action, row.Monthly = client.ActionRemove, client.Price{}
		case l.DeleteAfter:
			row.Action, out.Consent.Delete = client.ActionDelete, append(out.Consent.Delete, s.Name)
		default:
			kept = append(kept, s.Name)
		}
		out.Rows = append(out.Rows, row)
	}
	if len(out.Consent.Delete) > 0 {
		out.Warnings = append(out.Warnings,
			"Servers are deleted only after the recovery has succeeded. Their disks may be newer than the backup.")
	}
	if len(kept) > 0 {
		out.Warnings = append(out.Warnings, "These servers keep their disks, which may be newer than the backup, and are still billed: "+
			fleet.JoinTruncated(kept, maxNames)+". If they can still boot, power them on instead of restoring. Afterward, never boot them.")
	}
}

func (p *plan) describeEndpoint(out *client.ResourcePlan) {
	c := p.req.Cluster
	if p.UnlinkBalancer {
		out.Warnings = append(out.Warnings, "Load balancer "+c.LoadBalancer+" no longer exists. To get another one afterward: "+
			fleet.Command("cluster endpoint", c.Name, "--create-load-balancer").Command)
	}
	isReinstalled := slices.ContainsFunc(p.named, func(s fleet.Server) bool { return operation.EndpointPointsTo(c.Endpoint, s) })
	switch {
	case p.Endpoint == "" && (c.Endpoint == c.Cloud.Balancer.Endpoint || isReinstalled):
		out.Notes = append(out.Notes, "The endpoint stays "+c.Endpoint+", and existing kubeconfigs keep working.")
		return
	case p.Endpoint == "":
		out.Warnings = append(out.Warnings, "The endpoint stays "+c.Endpoint+". If it points at the old control planes, "+
			"point it at the new ones once they exist, or choose another with --endpoint.")
		return
	}

	next := p.Endpoint
	if next == fleet.PendingEndpoint {
		next = "the address of the first new control plane"
		if len(p.named) > 0 && len(p.successors) == 0 {
			next = fleet.EndpointAt(p.named[0].Address())
		}
	}
	text := "The endpoint becomes " + next + ", and the workers follow. Existing kubeconfigs stop working."
	if c.NextIssuer() == "" {
		text += " Pods on surviving workers cannot use the Kubernetes API until you restart them."
	}
	out.Warnings = append(out.Warnings, text)
}
