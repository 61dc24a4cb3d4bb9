package clusters

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// nodesData is the page of a cluster's nodes and of the members of its etcd.
type nodesData struct {
	Row   records.ClusterRow
	Nodes []nodeRow
	Look  *operation.ClusterReport // nil: they were not asked
	Etcd  etcdRow
	Kube  []operation.KubeNode // of Kubernetes, that no server of ours is
}

// nodeRow is one server as our records, its Talos and Kubernetes have it.
type nodeRow struct {
	ID, Name, Hostname string
	Role               fleet.Role
	Recorded           page.Status // what our records say
	Installed          fleet.InstallRecord
	Asked              bool // of the following, whether its Talos and Kubernetes were
	Talos              string
	Says               page.Status // what its Talos says
	Ailing             []string
	Kubelet            string
	Kubernetes         page.Status // what Kubernetes says of it
}

// etcdRow is how etcd does.
type etcdRow struct {
	Status  page.Status
	Health  etcd.Health
	Members []etcd.Member
}

// ClusterNodesPage is the page of a cluster's nodes. They are asked only when somebody wants it: that takes seconds.
func (s *Site) ClusterNodesPage(r *http.Request) (page.View, error) {
	b, err := s.clusterBase(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := nodesData{Row: b.Row}
	for _, v := range b.Nodes {
		d.Nodes = append(d.Nodes, nodeRow{
			ID: v.ID, Name: v.Name, Hostname: v.Hostname(), Role: v.Assignment.Role, Recorded: page.ConditionStatus(b.standing.ServerCondition(v)), Installed: v.Installed,
		})
	}

	v := clusterView(b, "/nodes")
	if page.WantsFreshQuery(r) {
		look, err := s.Operations.InspectCluster(r.Context(), b.Cluster.ID)
		if err != nil {
			return page.View{}, err
		}
		d.answered(look)
		v.Address, v.ReloadOn = v.Address+"?ask=now", nil // what was answered is of one moment
	}

	v.Body = func([]fleet.LogLine) templ.Component { return clusterNodesTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		page.NewPart("cluster-health", d, clusterHealth),
	}
	v.Sheet = func() (page.Sheet, error) { return healthSheet(d), nil }
	v.Commands = []page.Command{
		{Label: "Check its nodes, etcd and Kubernetes API", CLI: "cluster health " + b.Row.Name, API: "GET /api/v1/clusters/" + b.Row.Name + "/health"},
		{Label: "Show how each member of its etcd does", CLI: "etcd status " + b.Row.Name, API: "GET /api/v1/clusters/" + b.Row.Name + "/etcd"},
		{Label: "Show the cluster and its servers", CLI: "cluster show " + b.Row.Name, API: "GET /api/v1/clusters/" + b.Row.Name},
		{Label: "List its servers", CLI: "server list --cluster " + b.Row.Name, API: "GET /api/v1/servers?cluster=" + b.Row.Name},
	}

	return v, nil
}

// answered puts into the rows what was said.
func (d *nodesData) answered(look operation.ClusterReport) {
	d.Look = &look
	listed := operation.ClusterReport{Members: look.Members} // what a removal costs is known of those of before, too
	d.Etcd = etcdRow{Status: etcdStatus(look), Health: listed.EtcdHealth(), Members: look.Members}
	said := map[string]operation.NodeReport{}
	for _, n := range look.Nodes {
		said[n.Server.ID] = n
	}

	for _, n := range look.Kubernetes.Nodes {
		if n.ServerID == "" {
			d.Kube = append(d.Kube, n)
		}
	}

	for i := range d.Nodes {
		row := &d.Nodes[i]
		n, asked := said[row.ID]
		if row.Asked = asked; !asked {
			continue
		}
		row.Talos, row.Ailing, row.Says = n.Talos, n.UnhealthyServices, talosStatus(n)
		k := look.KubeNodeOf(row.ID)
		row.Kubernetes = kubeStatus(k, look.Kubernetes)
		if k != nil {
			row.Kubelet = k.Kubelet
		}
	}
}

// talosStatus says what Talos of a node says.
func talosStatus(n operation.NodeReport) page.Status {
	switch {
	case n.OtherCluster:
		return page.Status{Tone: page.Broken, Label: "Another cluster’s", Detail: n.Problem}
	case n.Skipped:
		return page.Status{Tone: page.Attention, Label: "Not asked", Detail: n.Problem}
	case n.Problem != "" && n.Talos == "":
		return page.Status{Tone: page.Broken, Label: "No answer", Detail: n.Problem}
	case n.Problem != "":
		return page.Status{Tone: page.Attention, Label: "Answers in part", Detail: n.Problem}
	case len(n.UnhealthyServices) > 0:
		return page.Status{Tone: page.Attention, Label: "Answers", Detail: strings.Join(n.UnhealthyServices, "; ")}
	}
	return page.Status{Tone: page.Ok, Label: "Answers", Detail: ""}
}

// kubeStatus says what Kubernetes says of a node.
func kubeStatus(n *operation.KubeNode, all operation.KubernetesReport) page.Status {
	switch {
	case n == nil && all.Problem != "":
		return page.Status{Tone: page.Attention, Label: "Unknown", Detail: ""}
	case n == nil:
		return page.Status{Tone: page.Broken, Label: "No node", Detail: "Kubernetes has no node of its name"}
	case !n.Ready:
		return page.Status{Tone: page.Broken, Label: "Not Ready", Detail: n.Reason}
	case n.Cordoned:
		return page.Status{Tone: page.Attention, Label: "Ready, cordoned", Detail: "Nothing new is scheduled on it"}
	}
	return page.Status{Tone: page.Ok, Label: "Ready", Detail: ""}
}

// etcdStatus says how many losses etcd survives.
func etcdStatus(look operation.ClusterReport) page.Status {
	switch h := look.EtcdHealth(); {
	case h.Voters == 0:
		return page.Status{Tone: page.Attention, Label: "Unknown", Detail: "No control plane told of members"}
	case h.Split:
		return page.Status{Tone: page.Broken, Label: "Members differ", Detail: "Control planes list different members: etcd may be split. Restore none of them before you know why"}
	case h.Running < h.Quorum:
		return page.Status{Tone: page.Broken, Label: "No quorum", Detail: fmt.Sprintf("%d of %d members run, %d are needed", h.Running, h.Voters, h.Quorum)}
	case h.Running < h.Voters:
		return page.Status{Tone: page.Attention, Label: "Degraded", Detail: fmt.Sprintf("%d of %d members run: %s", h.Running, h.Voters, survives(h.Running-h.Quorum))}
	default:
		return page.Status{Tone: page.Ok, Label: "Healthy", Detail: fmt.Sprintf("%s, %s", page.FormatCount(h.Voters, "member"), survives(h.Running-h.Quorum))}
	}
}

func survives(losses int) string {
	if losses == 0 {
		return "it survives the loss of none"
	}
	return fmt.Sprintf("it survives the loss of %d", losses)
}

// healthSheet is the page's table for other programs.
func healthSheet(d nodesData) page.Sheet {
	out := page.Sheet{Name: d.Row.Name + "-nodes", Columns: []string{"node", "server", "role", "recorded", "talos answers", "talos", "kubernetes", "kubelet", "problems"}}
	for _, n := range d.Nodes {
		problems := append([]string(nil), n.Ailing...)
		for _, s := range []page.Status{n.Says, n.Kubernetes} {
			if s.Detail != "" {
				problems = append(problems, s.Detail)
			}
		}
		out.Rows = append(out.Rows, []string{n.Hostname, n.Name, string(n.Role), n.Recorded.Label, n.Says.Label, n.Talos, n.Kubernetes.Label, n.Kubelet, strings.Join(problems, "; ")})
	}
	return out
}
