package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// exclusionPrefix and an operation's ID form our value of the label that takes a node out of the Services' load
// balancers. Any value but "false" does that (cloud-provider, controllers/service), so the value can show who set it.
const exclusionPrefix = "talos-manager."

// ExcludedByOperation returns the ID of our operation that took the node out of the load balancers, or "".
func (n Node) ExcludedByOperation() string { return excludingOperation(n.Labels) }

func excludingOperation(labels map[string]string) string {
	if id, isOurs := strings.CutPrefix(labels[corev1.LabelNodeExcludeBalancers], exclusionPrefix); isOurs {
		return id
	}
	return ""
}

// CanBeExcluded reports false if a user or Talos has set the exclusion label, with any value.
func (n Node) CanBeExcluded() bool {
	_, isLabeled := n.Labels[corev1.LabelNodeExcludeBalancers]
	return !isLabeled || n.ExcludedByOperation() != ""
}

// OtherTargets returns the names of the Ready nodes that load balancers can use instead of n.
func (n Node) OtherTargets(nodes []Node) (names []string) {
	for _, other := range nodes {
		value, isLabeled := other.Labels[corev1.LabelNodeExcludeBalancers]
		isServing := other.Ready && (!isLabeled || value == "false")
		// Hetzner's controller always uses Cloud servers. Whether other nodes are targets depends on the setup.
		isUsable := providerScheme(other.ProviderID) == cloudScheme ||
			providerScheme(other.ProviderID) == providerScheme(n.ProviderID)
		if other.Name != n.Name && isServing && isUsable {
			names = append(names, other.Name)
		}
	}
	return names
}

// BalancedTraffic describes the Services that have a load balancer.
type BalancedTraffic struct {
	Services int
	local    [][]string // for each with externalTrafficPolicy Local, the nodes of its ready pods
}

// BalancedTraffic reads the Services that have a load balancer.
func (c *Cluster) BalancedTraffic(ctx context.Context) (traffic BalancedTraffic, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	services, err := listAll[corev1.Service](ctx, c, "/api/v1/services")
	if err != nil {
		return traffic, err
	}
	for _, s := range services {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer || len(s.Status.LoadBalancer.Ingress) == 0 {
			continue
		}
		traffic.Services++
		if s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
			continue
		}
		nodes, err := c.nodesWithEndpoints(ctx, s.Namespace, s.Name)
		if err != nil {
			return traffic, err
		}
		traffic.local = append(traffic.local, nodes)
	}
	return traffic, nil
}

func (c *Cluster) nodesWithEndpoints(ctx context.Context, namespace, service string) (nodes []string, err error) {
	var list discoveryv1.EndpointSliceList
	path := "/apis/discovery.k8s.io/v1/namespaces/" + namespace + "/endpointslices"
	err = c.getJSON(ctx, path, discoveryv1.LabelServiceName+"="+service, &list)
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			if isReady := e.Conditions.Ready == nil || *e.Conditions.Ready; isReady && e.NodeName != nil {
				nodes = append(nodes, *e.NodeName)
			}
		}
	}
	return nodes, err
}

// CanMove reports whether the other nodes can serve every Service that the node serves.
func (t BalancedTraffic) CanMove(node string, others []string) bool {
	isOther := func(name string) bool { return slices.Contains(others, name) }
	needsNode := func(nodes []string) bool { return slices.Contains(nodes, node) && !slices.ContainsFunc(nodes, isOther) }
	return len(others) > 0 && !slices.ContainsFunc(t.local, needsNode)
}

// ExcludeFor takes a node out of the load balancers in an operation's name, if it CanBeExcluded. Uncordon and
// UncordonFor undo it.
func (c *Cluster) ExcludeFor(ctx context.Context, node, operationID string) error {
	return c.updateNode(ctx, node, "label", func(n *corev1.Node) (map[string]any, error) {
		if !convertNode(n).CanBeExcluded() {
			return nil, nil
		}
		return exclusionPatch(n, exclusionPrefix+operationID), nil
	})
}

// IncludeFor returns a node to the load balancers if the operation took it out.
func (c *Cluster) IncludeFor(ctx context.Context, node, operationID string) error {
	return c.updateNode(ctx, node, "label", func(n *corev1.Node) (map[string]any, error) {
		if n.Labels[corev1.LabelNodeExcludeBalancers] != exclusionPrefix+operationID {
			return nil, nil
		}
		return exclusionPatch(n, nil), nil
	})
}

func exclusionPatch(n *corev1.Node, value any) map[string]any {
	labels := map[string]any{corev1.LabelNodeExcludeBalancers: value}
	return map[string]any{"metadata": map[string]any{"resourceVersion": n.ResourceVersion, "labels": labels}}
}
