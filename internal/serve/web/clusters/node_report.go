package clusters

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// nodeReport is what Talos and Kubernetes answered about each node at one moment.
type nodeReport struct {
	At         time.Time
	Summary    string
	APIProblem string
	Nodes      []nodeAnswer // the worst first
}

type nodeAnswer struct {
	ServerID, Server  string // "" for a Kubernetes node that runs on no known server
	Name              string
	Role              fleet.Role
	Talos, Kubernetes page.Status
	TalosVersion      string
	KubeletVersion    string
}

func newNodeReport(answers health.ClusterReport) *nodeReport {
	report := &nodeReport{At: answers.At, Summary: countAnswers(answers), APIProblem: answers.Kubernetes.Problem}
	for _, n := range answers.Nodes {
		kubeNode := answers.KubeNodeOf(n.Server.ID)
		answer := nodeAnswer{
			ServerID: n.Server.ID, Server: n.Server.Name, Name: n.Server.Hostname(), Role: n.Server.Assignment.Role,
			Talos: talosStatus(n), TalosVersion: n.Talos, Kubernetes: kubernetesStatus(kubeNode, report.APIProblem),
		}
		if kubeNode != nil {
			answer.KubeletVersion = kubeNode.Kubelet
		}
		report.Nodes = append(report.Nodes, answer)
	}

	unknown := page.Status{
		Tone: page.Attention, Label: "Unmanaged", Word: "No server here",
		Detail: "It joined outside the manager, or its server was detached",
	}
	for _, n := range answers.Kubernetes.Nodes {
		if n.ServerID == "" {
			report.Nodes = append(report.Nodes, nodeAnswer{Name: n.Name, Talos: unknown, Kubernetes: kubernetesStatus(&n, ""), KubeletVersion: n.Kubelet})
		}
	}
	slices.SortStableFunc(report.Nodes, func(a, b nodeAnswer) int { return cmp.Compare(b.urgency(), a.urgency()) })
	return report
}

func (a nodeAnswer) urgency() int {
	return max(records.Urgency(a.Talos.Tone), records.Urgency(a.Kubernetes.Tone))
}

func countAnswers(answers health.ClusterReport) string {
	answered := 0
	for _, n := range answers.Nodes {
		if n.Problem == "" {
			answered++
		}
	}
	text := fmt.Sprintf("%d of %s responded", answered, fleet.FormatCount(len(answers.Nodes), "node"))
	if answers.Kubernetes.Problem == "" {
		return text + ", and so did Kubernetes " + answers.Kubernetes.Version
	}
	return text + "; the Kubernetes API is unreachable"
}

func talosStatus(n operation.NodeReport) page.Status {
	switch {
	case n.OtherCluster:
		return page.Status{Tone: page.Broken, Label: "In another cluster", Detail: n.Problem}
	case n.Skipped:
		return page.Status{Tone: page.Attention, Label: "Not checked", Word: "Not asked", Detail: n.Problem}
	case n.Problem != "" && n.Talos == "":
		return page.Status{Tone: page.Broken, Label: "Unreachable", Word: "No answer", Detail: n.Problem}
	case n.Problem != "":
		return page.Status{Tone: page.Attention, Label: "Partial response", Word: "Answers in part", Detail: n.Problem}
	case len(n.UnhealthyServices) > 0:
		return page.Status{Tone: page.Attention, Label: "Reachable", Word: "Answers", Detail: strings.Join(n.UnhealthyServices, "; ")}
	}
	return page.Status{Tone: page.Ok, Label: "Reachable", Word: "Answers"}
}

func kubernetesStatus(n *health.KubeNode, apiProblem string) page.Status {
	switch {
	case n == nil && apiProblem != "":
		return page.Status{Tone: page.Attention, Label: "Unknown"}
	case n == nil:
		return page.Status{Tone: page.Broken, Label: "Not registered", Word: "No node", Detail: "Kubernetes has no node with this name"}
	case !n.Ready:
		return page.Status{Tone: page.Broken, Label: "Not Ready", Detail: n.Reason}
	case n.Cordoned:
		return page.Status{Tone: page.Attention, Label: "Ready, cordoned", Detail: "No new pods are scheduled"}
	}
	return page.Status{Tone: page.Ok, Label: "Ready"}
}

func (r *nodeReport) sheet(cluster string) page.Sheet {
	sheet := page.Sheet{Name: cluster + "-nodes", Title: "node status", Columns: []string{"node", "server", "role", "talos answers", "talos", "kubernetes", "kubelet", "problems"}}
	for _, n := range r.Nodes {
		problems := strings.Trim(n.Talos.Detail+"; "+n.Kubernetes.Detail, "; ")
		sheet.Rows = append(sheet.Rows, []string{n.Name, n.Server, string(n.Role), n.Talos.Exported(), n.TalosVersion, n.Kubernetes.Exported(), n.KubeletVersion, problems})
	}
	return sheet
}
