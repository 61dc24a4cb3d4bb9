package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// LocalVolumes returns the claims whose persistent volumes lie on the disk of a node, as "namespace/claim" by the node's name.
// It cannot see storage that keeps its own record of where data is, such as Longhorn or Ceph.
func (c *Cluster) LocalVolumes(ctx context.Context) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	volumes, err := listAll[corev1.PersistentVolume](ctx, c, "/api/v1/persistentvolumes")
	if err != nil {
		return nil, err
	}
	nodes, err := listAll[corev1.Node](ctx, c, "/api/v1/nodes")
	if err != nil {
		return nil, err
	}

	byNode := map[string][]string{}
	for i := range volumes {
		spec := &volumes[i].Spec
		if spec.ClaimRef == nil || spec.NodeAffinity == nil || spec.NodeAffinity.Required == nil {
			continue
		}
		for _, node := range nodesOfVolume(spec, nodes) {
			byNode[node] = append(byNode[node], spec.ClaimRef.Namespace+"/"+spec.ClaimRef.Name)
		}
	}
	return byNode, nil
}

// nodesOfVolume returns every value of the volume's affinity, because each CSI driver has its own label for a node's name, and
// the node may be deleted already. The name of a zone among them matches no node.
func nodesOfVolume(spec *corev1.PersistentVolumeSpec, nodes []corev1.Node) (names []string) {
	for _, term := range spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, r := range slices.Concat(term.MatchExpressions, term.MatchFields) {
			if r.Operator == corev1.NodeSelectorOpIn {
				names = append(names, r.Values...)
			}
		}
	}
	for i := range nodes {
		if (spec.Local != nil || spec.HostPath != nil) && matchesNodeSelector(spec.NodeAffinity.Required, &nodes[i]) {
			names = append(names, nodes[i].Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
