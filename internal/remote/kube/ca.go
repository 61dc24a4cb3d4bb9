package kube

import (
	"context"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PodTrustedCAs returns the PEM CA certificates that pods in kube-system are given to verify the API server.
func (c *Cluster) PodTrustedCAs(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	m, err := c.core.ConfigMaps(metav1.NamespaceSystem).Get(ctx, "kube-root-ca.crt", metav1.GetOptions{})
	if err != nil {
		return nil, c.wrapError(ctx, err, "read ConfigMap kube-root-ca.crt")
	}
	return []byte(m.Data["ca.crt"]), nil
}

// secretsVersionAnnotation is changed by Talos to make the kubelet restart a static pod whose certificates have changed.
const secretsVersionAnnotation = "talos.dev/secrets-version"

// StaticPodSecretsVersions returns the certificate version of each ready static pod on a node, by component name.
func (c *Cluster) StaticPodSecretsVersions(ctx context.Context, node string) (map[string]int, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	all, err := c.core.Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "tier=control-plane", FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the control plane's pods")
	}
	out := map[string]int{}
	for i := range all.Items {
		p := &all.Items[i]
		if version, err := strconv.Atoi(p.Annotations[secretsVersionAnnotation]); err == nil && isPodReady(p) && p.DeletionTimestamp == nil {
			out[p.Labels["k8s-app"]] = version
		}
	}
	return out, nil
}

// Heartbeat returns when a node's kubelet last renewed its lease, by the node's clock. It returns zero if it never did.
func (c *Cluster) Heartbeat(ctx context.Context, node string) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var lease struct {
		Spec struct {
			RenewTime time.Time `json:"renewTime"`
		} `json:"spec"`
	}
	err := c.getJSON(ctx, "/apis/coordination.k8s.io/v1/namespaces/"+corev1.NamespaceNodeLease+"/leases/"+node, "", &lease)
	if fleet.KindOf(err) == fleet.NotFound {
		return time.Time{}, nil
	}
	return lease.Spec.RenewTime, err
}

// Heartbeats returns when each kubelet last renewed its lease, by its node's clock. Kubelets renew every ten seconds.
func (c *Cluster) Heartbeats(ctx context.Context) (map[string]time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	out := map[string]time.Time{}
	for next := ""; ; {
		var l struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []struct {
				Metadata struct {
					Name string `json:"name"`
				} `json:"metadata"`
				Spec struct {
					RenewTime time.Time `json:"renewTime"`
				} `json:"spec"`
			} `json:"items"`
		}
		if err := c.getJSONPage(ctx, "/apis/coordination.k8s.io/v1/namespaces/"+corev1.NamespaceNodeLease+"/leases", "", next, &l); err != nil {
			return nil, err
		}
		for _, lease := range l.Items {
			out[lease.Metadata.Name] = lease.Spec.RenewTime
		}
		if next = l.Metadata.Continue; next == "" {
			return out, nil
		}
	}
}
