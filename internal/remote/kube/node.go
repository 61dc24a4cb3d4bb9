package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	controlPlaneLabel     = "node-role.kubernetes.io/control-plane"
	cordonedAnnotation    = "talos.dev/cordoned"
	cordonedByAnnotation  = "talos-manager/cordoned-by" // id of the operation
	ownedLabelsAnnotation = "talos.dev/owned-labels"
	ownedTaintsAnnotation = "talos.dev/owned-taints"
)

// Node is the state of a node as Kubernetes reports it.
type Node struct {
	Name                string
	UID                 string
	Ready               bool
	Reason              string // why it is not Ready: "KubeletNotReady: it is being registered"; "" when it is
	IsReporting         bool   // its kubelet posts its status
	Since               time.Time
	ControlPlane        bool   // has the role label, which Talos adds up to 40 s after the node registers
	Unschedulable       bool   // cordoned, by a person or a program
	CordonedByTalos     bool   // Talos cordoned it on its way down, and uncordons it after the boot
	CordonedByOperation string // ID of our operation that cordoned it and will uncordon it, or ""
	Version             string // of the kubelet: v1.36.3
	TalosVersion        string // v1.14.1; "" if the OS is not Talos
	ProviderID          string
	BootID              string   // as last reported by the kubelet; changes with every boot
	IPs                 []string // internal addresses, or else external ones
	Labels              map[string]string
	Taints              []fleet.Taint
	CreatedAt           time.Time

	lacksOnlyNetwork         bool
	fromRules                ruleRecord
	labelsSetByUs            map[string]bool // labels that this program wrote last
	talosLabels, talosTaints []string        // keys that Talos sets from the machine config
}

// Nodes lists all nodes, sorted by name.
func (c *Cluster) Nodes(ctx context.Context) ([]Node, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var all []Node
	for page := (metav1.ListOptions{Limit: 500}); ; {
		l, err := c.core.Nodes().List(ctx, page)
		if err != nil {
			return nil, c.wrapError(ctx, err, "list nodes")
		}
		for i := range l.Items {
			all = append(all, convertNode(&l.Items[i]))
		}
		if page.Continue = l.Continue; page.Continue == "" {
			return all, c.markNodesAwaitingCNI(ctx, all)
		}
	}
}

// Node returns one node. The error is fleet.NotFound if it does not exist.
func (c *Cluster) Node(ctx context.Context, name string) (Node, error) {
	n, err := c.getNode(ctx, name)
	if err != nil {
		return Node{}, err
	}
	nodes := []Node{convertNode(n)}
	err = c.markNodesAwaitingCNI(ctx, nodes)
	return nodes[0], err
}

func (c *Cluster) getNode(ctx context.Context, name string) (*corev1.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	n, err := c.core.Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "read node %s", name)
	}
	return n, nil
}

// DeleteNode deletes the Node object, and succeeds if it is already gone. A running kubelet does not register again until it restarts.
func (c *Cluster) DeleteNode(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := c.core.Nodes().Delete(ctx, name, metav1.DeleteOptions{})
	if err == nil {
		return nil
	}
	if err = c.wrapError(ctx, err, "delete node %s", name); fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	return err
}

// shortenNotReadyMessage summarizes what a node is waiting for. The kubelet of a new node reports a screenful.
func shortenNotReadyMessage(message string) string {
	switch {
	case strings.Contains(message, "NetworkPluginNotReady"):
		return "its pod network (CNI) is not ready yet"
	case strings.Contains(message, "CSINode"):
		return "it is being registered"
	}
	return message
}

func convertNode(n *corev1.Node) Node {
	out := Node{
		Name: n.Name, UID: string(n.UID), Unschedulable: n.Spec.Unschedulable, Version: n.Status.NodeInfo.KubeletVersion,
		CordonedByTalos: n.Annotations[cordonedAnnotation] == "true", CordonedByOperation: n.Annotations[cordonedByAnnotation], TalosVersion: parseTalosVersion(n.Status.NodeInfo.OSImage),
		ProviderID: n.Spec.ProviderID, BootID: n.Status.NodeInfo.BootID, Labels: n.Labels, CreatedAt: n.CreationTimestamp.Time, Reason: "NodeStatusNeverUpdated: the kubelet has not reported status yet",
	}
	out.labelsSetByUs = labelsSetByUs(n)
	out.talosLabels, out.talosTaints = talosOwnedKeys(n, ownedLabelsAnnotation), talosOwnedKeys(n, ownedTaintsAnnotation)
	if json.Unmarshal([]byte(n.Annotations[rulesAnnotation]), &out.fromRules) != nil {
		out.fromRules = ruleRecord{} // no annotation, or a corrupt one: treat nothing as ours
	}
	out.IsReporting = readyStatus(n) != corev1.ConditionUnknown
	_, out.ControlPlane = n.Labels[controlPlaneLabel]
	for _, c := range n.Status.Conditions {
		if c.Type != corev1.NodeReady {
			continue
		}
		out.Ready, out.Since, out.Reason = c.Status == corev1.ConditionTrue, c.LastTransitionTime.Time, ""
		if !out.Ready {
			out.Reason = c.Reason + ": " + shortenNotReadyMessage(c.Message)
			out.lacksOnlyNetwork = lacksOnlyNetwork(c)
		}
	}

	// Hetzner's cloud controller gives a node without a private network only external addresses.
	if out.IPs = addressesOfType(n, corev1.NodeInternalIP); len(out.IPs) == 0 {
		out.IPs = addressesOfType(n, corev1.NodeExternalIP)
	}

	for _, t := range n.Spec.Taints {
		out.Taints = append(out.Taints, fleet.Taint{Key: t.Key, Value: t.Value, Effect: string(t.Effect)})
	}
	return out
}

func addressesOfType(n *corev1.Node, kind corev1.NodeAddressType) (all []string) {
	for _, a := range n.Status.Addresses {
		if a.Type == kind {
			all = append(all, a.Address)
		}
	}
	return all
}

// parseTalosVersion extracts the version from an OS image such as "Talos (v1.14.1)".
func parseTalosVersion(image string) string {
	v, found := strings.CutPrefix(image, "Talos (")
	if !found {
		return ""
	}
	return strings.TrimSuffix(v, ")")
}

// maxListedNodes is how many nodes a message names before it just counts the rest.
const maxListedNodes = 4

// DescribeUnready describes which of the expected nodes are missing or not Ready, in a phrase that follows "waiting for". It
// returns "" if all are Ready.
func DescribeUnready(nodes []Node, expected ...string) string {
	byName := make(map[string]Node, len(nodes))
	for _, n := range nodes {
		byName[n.Name] = n
	}
	var missing, unready []string
	for _, name := range expected {
		n, exists := byName[name]
		switch {
		case !exists:
			missing = append(missing, name)
		case !n.Ready:
			unready = append(unready, fmt.Sprintf("%s (%s)", name, n.Reason))
		}
	}
	var parts []string
	if len(missing) > 0 {
		parts = append(parts, fleet.Plural(len(missing), "node", "nodes")+" "+joinNames(missing)+" to join Kubernetes")
	}
	if len(unready) > 0 {
		parts = append(parts, fleet.Plural(len(unready), "node", "nodes")+" "+joinNames(unready)+" to become Ready")
	}
	return strings.Join(parts, "; ")
}

// joinNames joins names: "a", "a and b", "a, b, c, d and 3 more".
func joinNames(names []string) string {
	if len(names) > maxListedNodes+1 {
		return fleet.JoinTruncated(names, maxListedNodes)
	}
	return fleet.JoinAnd(names)
}
