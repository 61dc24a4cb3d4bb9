package health

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/privatelink"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// workloadCheck is the part of a ClusterReport that covers what applications need of Ready nodes. None of its faults is
// urgent, because an urgent fault would hold back the change that repairs it.
type workloadCheck struct {
	faults    []fleet.Fault
	unchecked []fleet.Fault // with only their Check and ServerID
}

func (w *workloadCheck) skip(check string, s fleet.Server) {
	w.unchecked = append(w.unchecked, fleet.Fault{Check: check, ServerID: s.ID})
}

func (w *workloadCheck) couldDetect(fault fleet.Fault) bool {
	return !slices.ContainsFunc(w.unchecked, func(f fleet.Fault) bool { return f.Check == fault.Check && f.ServerID == fault.ServerID })
}

func checkWorkloadNeeds(ctx context.Context, r *operation.Runner, c fleet.Cluster, report ClusterReport) (w workloadCheck) {
	nodes := lists.KeyBy(report.Kubernetes.Nodes, func(n KubeNode) string { return n.ServerID })
	var private []fleet.Server
	for _, n := range report.Nodes {
		s, node := n.Server, nodes[n.Server.ID]
		isUp := n.Problem == "" && node.Ready && report.Kubernetes.Problem == ""
		switch {
		case !isUp:
			w.skip(fleet.FaultLink, s)
		case privatelink.UsesPrivateAddress(s, node.addresses):
			private = append(private, s)
		}
		if s.Assignment.Role == fleet.ControlPlane {
			w.checkControllers(ctx, r, c, s, isUp && n.Etcd == "Running" && !n.Joining)
		}
	}
	w.checkLinks(ctx, r, c, private)
	return w
}

func (w *workloadCheck) checkLinks(ctx context.Context, r *operation.Runner, c fleet.Cluster, nodes []fleet.Server) {
	works := privatelink.Check(ctx, r, c, nodes)
	for _, s := range nodes {
		switch works[s.ID] {
		case fleet.ProbeUnknown:
			if len(nodes) > 1 { // a node without peers needs no link
				w.skip(fleet.FaultLink, s)
			}
		case fleet.ProbeNo:
			network := privatelink.Network(c, s)
			w.faults = append(w.faults, fleet.Fault{
				ServerID: s.ID, Node: s.Hostname(), Check: fleet.FaultLink, Hint: privatelink.Hint(c, s),
				Reason: "no control plane reaches it at " + s.Assignment.PrivateIP + " through " + network,
				Detail: fleet.FaultDetail{Code: fleet.LinkDown, Name: network},
			})
		}
	}
}

// checkControllers ignores a pod that is merely starting. Both exit when they lose the API server, and are back in seconds.
func (w *workloadCheck) checkControllers(ctx context.Context, r *operation.Runner, c fleet.Cluster, s fleet.Server, isUp bool) {
	var pods []talos.StaticPod
	isChecked := isUp && r.WithClusterNode(ctx, &c, s, func(ctx context.Context, node *talos.Node) (err error) {
		pods, err = node.StaticPods(ctx)
		return err
	}) == nil
	for _, name := range fleet.Controllers() {
		check := fleet.FaultController + " " + name
		switch i := slices.IndexFunc(pods, func(p talos.StaticPod) bool { return p.Name == name }); {
		case i >= 0 && pods[i].IsFailing():
			w.faults = append(w.faults, fleet.Fault{
				ServerID: s.ID, Node: s.Hostname(), Check: check, Reason: name + " does not stay up: " + pods[i].Reason,
				Hint: fleet.Advicef("read its log: %s. If a patch is the cause, fix it and apply: %s",
					fleet.ExternalCommand("kubectl logs -n kube-system %s-%s", name, s.Hostname()), fleet.Command("cluster apply", c.Name)),
				Detail: fleet.FaultDetail{Code: fleet.ControllerDown, Name: name, Text: pods[i].Reason},
			})
		case !isChecked || i >= 0 && !pods[i].Ready: // it may be between two crashes
			w.skip(check, s)
		}
	}
}
