package talosnode

import (
	"bytes"
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/siderolabs/crypto/x509"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

// nodeStatus is the node's state as read from Kubernetes.
type nodeStatus struct {
	ready, unschedulable bool
	labels, annotations  map[string]string
	podCIDRs             []netip.Prefix
	source               []byte // the Node as JSON
}

// watchNodeStatus keeps the node's Kubernetes status and discovery data up to date. Like Talos' NodeStatusController, it queries
// Kubernetes with the kubelet's rights: often until the node is ready, then rarely.
func (k *kubeRuntime) watchNodeStatus(ctx context.Context) {
	n := k.node
	var client *http.Client
	defer func() {
		if client != nil {
			client.CloseIdleConnections()
		}
	}()
	lastFetch, lastPublish, seenVersion := time.Time{}, time.Time{}, 0
	for n.sleepPollInterval(ctx, k.statusInterval()) {
		if version := n.env.Clusters.discoveryVersion(n); version != seenVersion && time.Since(lastPublish) >= n.slowPollInterval(discoveryInterval) {
			seenVersion, lastPublish = version, time.Now()
			n.schedulePublish()
		}
		if client == nil && n.env.Kubernetes != nil {
			client = k.newKubeletClient()
		}
		if client != nil && time.Since(lastFetch) >= k.statusTTL() {
			k.refreshNodeStatus(ctx, client)
			lastFetch = time.Now()
		}
		n.status.refreshIfChanged()
	}
}

// isNodeReady reports whether the node was ready at the last query.
func (k *kubeRuntime) isNodeReady() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.status != nil && k.status.ready
}

// statusInterval returns how often the node checks its own status. A control plane must notice quickly when its pods fail.
func (k *kubeRuntime) statusInterval() time.Duration {
	switch {
	case !k.isNodeReady():
		return time.Second
	case k.node.isControlPlane():
		return 2 * time.Second
	}
	return 20 * time.Second
}

// statusTTL returns how long a status from Kubernetes is reused.
func (k *kubeRuntime) statusTTL() time.Duration {
	if !k.isNodeReady() {
		return 0
	}
	return k.node.slowPollInterval(20 * time.Second)
}

func (k *kubeRuntime) refreshNodeStatus(ctx context.Context, client *http.Client) {
	found, err := k.fetchNodeStatus(ctx, client)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.status = found
	}
}

// newKubeletClient returns a client with a kubelet certificate, or nil until a control plane can sign one.
func (k *kubeRuntime) newKubeletClient() *http.Client {
	n := k.node
	ca := n.env.Clusters.findKubeCA(n)
	if ca == nil {
		return nil
	}

	pair, err := issueCert(ca, kubeCertLifetime, stdx509.KeyUsageDigitalSignature, []stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth},
		x509.CommonName("system:node:"+k.nodeName()), x509.Organization("system:nodes"))
	if err != nil {
		return nil
	}
	return &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			raw, err := n.dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			c := tls.Client(raw, &tls.Config{RootCAs: n.kubeCAs(), ServerName: "kubernetes", Certificates: []tls.Certificate{*pair.Certificate}})
			if err := c.HandshakeContext(ctx); err != nil {
				raw.Close()
				return nil, err
			}
			return c, nil
		},
		MaxIdleConnsPerHost: 1,
	}}
}

var errAPIUnavailable = errors.New("the Kubernetes API does not answer")

func (k *kubeRuntime) fetchNodeStatus(ctx context.Context, client *http.Client) (*nodeStatus, error) {
	n := k.node
	server, _ := n.env.Clusters.findAPIServer(n)
	if server == nil {
		return nil, errAPIUnavailable
	}

	ctx, cancel := context.WithTimeout(ctx, max(n.world.RealTimeout(10*time.Second), time.Second))
	defer cancel()
	nodeURL := "https://" + net.JoinHostPort(server.primaryAddress().String(), "6443") + "/api/v1/nodes/" + k.nodeName()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, nodeURL, nil)
	if err != nil {
		return nil, err
	}

	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusNotFound {
		return nil, nil
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errAPIUnavailable
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	last := k.status
	k.mu.Unlock()
	if last != nil && bytes.Equal(body, last.source) { // most polls find no change
		return last, nil
	}
	return decodeNode(body)
}

// decodeNode decodes the few Node fields that Talos shows.
func decodeNode(text []byte) (*nodeStatus, error) {
	var o struct {
		Metadata struct {
			Labels      map[string]string `json:"Labels"`
			Annotations map[string]string `json:"Annotations"`
		} `json:"Metadata"`
		Spec struct {
			Unschedulable bool     `json:"Unschedulable"`
			PodCIDRs      []string `json:"PodCIDRs"`
		} `json:"Spec"`
		Status struct {
			Conditions []struct {
				Type   string `json:"Type"`
				Status string `json:"Status"`
			} `json:"Conditions"`
		} `json:"Status"`
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return nil, err
	}

	s := &nodeStatus{unschedulable: o.Spec.Unschedulable, labels: o.Metadata.Labels, annotations: o.Metadata.Annotations, source: text}
	for _, c := range o.Status.Conditions {
		s.ready = s.ready || c.Type == "Ready" && c.Status == "True"
	}
	for _, c := range o.Spec.PodCIDRs {
		if p, err := netip.ParsePrefix(c); err == nil {
			s.podCIDRs = append(s.podCIDRs, p)
		}
	}

	return s, nil
}

// view returns the node status and static pods for the COSI resources.
func (k *kubeRuntime) view() (*resources.NodeStatus, []resources.StaticPod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var node *resources.NodeStatus
	if s := k.status; s != nil {
		node = &resources.NodeStatus{Ready: s.ready, Unschedulable: s.unschedulable, Labels: s.labels, Annotations: s.annotations, PodCIDRs: s.podCIDRs}
	}
	if !k.node.isControlPlane() {
		return node, nil
	}
	return node, k.staticPods.view(k.servingKey != "", k.quorumLostAt.IsZero(), k.servingSince)
}

var staticPodNames = []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}

func (k *kubeRuntime) runningPods() []host.Pod {
	if k.servingClusterKey() == "" {
		return nil
	}
	var pods []host.Pod
	for i, name := range staticPodNames {
		pods = append(pods, host.Pod{
			Namespace: "kube-system", Name: name + "-" + k.nodeName(),
			Containers: []host.Container{{Name: name, Image: k.currentImages()[name], PID: int32(430 + i)}},
		})
	}
	return pods
}

// isRegistered reports whether Kubernetes has the Node. It is always true without a simulated Kubernetes.
func (k *kubeRuntime) isRegistered() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.status != nil || k.node.env.Kubernetes == nil
}
