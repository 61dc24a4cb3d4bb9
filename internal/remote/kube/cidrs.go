package kube

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// CIDRConflict says why the cluster cannot run with these pod and service CIDRs, or returns "". The controller manager exits
// if a node's range is outside the former. The API server's certificate names the first address of the latter, and kubelets
// send DNS queries to the tenth.
func (c *Cluster) CIDRConflict(ctx context.Context, pods, services []netip.Prefix) (string, error) {
	nodes, err := listAll[corev1.Node](ctx, c, "/api/v1/nodes")
	if err != nil {
		return "", err
	}
	for _, n := range nodes {
		for _, text := range n.Spec.PodCIDRs {
			own, err := netip.ParsePrefix(text)
			covers := func(p netip.Prefix) bool { return p.Bits() <= own.Bits() && p.Contains(own.Addr()) }
			if err == nil && !slices.ContainsFunc(pods, covers) {
				return fmt.Sprintf("node %s has the pod range %s, which is outside %v", n.Name, own, pods), nil
			}
		}
	}

	all, err := listAll[corev1.Service](ctx, c, "/api/v1/services")
	for _, s := range all {
		ip, err := netip.ParseAddr(s.Spec.ClusterIP)
		isAPI := s.Namespace == metav1.NamespaceDefault && s.Name == "kubernetes"
		switch {
		case err != nil: // it is headless
		case !slices.ContainsFunc(services, func(p netip.Prefix) bool { return p.Contains(ip) }):
			return fmt.Sprintf("Service %s/%s has the address %s, which is outside %v", s.Namespace, s.Name, ip, services), nil
		case isAPI && services[0].Masked().Addr().Next() != ip:
			return fmt.Sprintf("the Service of the API has the address %s, which is not the first of %s", ip, services[0]), nil
		}
	}
	return "", err
}
