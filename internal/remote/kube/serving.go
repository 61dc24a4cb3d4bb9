package kube

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServingRequest is a kubelet's pending request for a serving certificate. Kubernetes never approves these itself, and without
// approval kubectl logs and the node's metrics fail with a TLS error.
type ServingRequest struct {
	Name      string // of the CertificateSigningRequest
	Node      string // the requester, from system:node:NAME
	CreatedAt time.Time
	request   certificatesv1.CertificateSigningRequest
}

// ServingDecision is the outcome for one ServingRequest.
type ServingDecision struct {
	Request string
	Node    string
	Err     error // nil: approved
}

// ServingRequests lists the pending requests, oldest first.
func (c *Cluster) ServingRequests(ctx context.Context) ([]ServingRequest, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	l, err := c.certificates.CertificateSigningRequests().List(ctx, metav1.ListOptions{
		FieldSelector: "spec.signerName=" + certificatesv1.KubeletServingSignerName,
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list certificate requests")
	}
	var pending []ServingRequest
	for _, r := range l.Items {
		if len(r.Status.Conditions) > 0 {
			continue
		}
		pending = append(pending, ServingRequest{Name: r.Name, Node: strings.TrimPrefix(r.Spec.Username, "system:node:"), CreatedAt: r.CreationTimestamp.Time, request: r})
	}
	slices.SortStableFunc(pending, func(a, b ServingRequest) int { return a.CreatedAt.Compare(b.CreatedAt) })
	return pending, nil
}

// ApproveServingRequests approves every pending request that comes from a known node and names only that node and its known
// addresses. Other requests stay pending for a person to review, and their decision has the reason.
func (c *Cluster) ApproveServingRequests(ctx context.Context, known map[string][]netip.Addr) ([]ServingDecision, error) {
	pending, err := c.ServingRequests(ctx)
	if err != nil {
		return nil, err
	}
	var all []ServingDecision
	for _, r := range pending {
		d := ServingDecision{Request: r.Name, Node: r.Node}
		addresses, exists := known[r.Node]
		if !exists {
			d.Err = fleet.Errorf(fleet.Refused, "certificate request %s is from %q, which is not a known node", r.Name, r.Node)
		} else if d.Err = r.Check(addresses); d.Err == nil {
			d.Err = c.approve(ctx, r)
		}
		all = append(all, d)
	}
	return all, nil
}

func (c *Cluster) approve(ctx context.Context, r ServingRequest) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	csr := r.request.DeepCopy()
	csr.Status.Conditions = append(csr.Status.Conditions, certificatesv1.CertificateSigningRequestCondition{
		Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue, Reason: "TalosManagerApproved",
		Message: "asked for by " + r.Node + ", for its own name and addresses only", LastUpdateTime: metav1.Now(),
	})
	_, err := c.certificates.CertificateSigningRequests().UpdateApproval(ctx, csr.Name, csr, metav1.UpdateOptions{FieldManager: fieldManager})
	if err != nil {
		return c.wrapError(ctx, err, "approve certificate request %s of node %s", r.Name, r.Node)
	}
	return nil
}

// Check validates the request against the node's addresses and the rules of Kubernetes' signer
// (reference/access-authn-authz/certificate-signing-requests: kubernetes.io/kubelet-serving). Its errors are Refused.
func (r ServingRequest) Check(addresses []netip.Addr) error {
	if reason := r.RejectReason(addresses); reason != "" {
		return fleet.Errorf(fleet.Refused, "certificate request %s of node %s %s", r.Name, r.Node, reason)
	}
	return nil
}

// RejectReason returns why Check rejects the request, or "".
func (r ServingRequest) RejectReason(addresses []netip.Addr) string {
	spec := r.request.Spec
	if spec.SignerName != certificatesv1.KubeletServingSignerName {
		return "is not for a kubelet serving certificate"
	}
	if spec.Username != "system:node:"+r.Node || r.Node == "" || !slices.Contains(spec.Groups, "system:nodes") {
		return "was not created by a kubelet"
	}

	for _, u := range spec.Usages {
		if u != certificatesv1.UsageDigitalSignature && u != certificatesv1.UsageKeyEncipherment && u != certificatesv1.UsageServerAuth {
			return fmt.Sprintf("requests the usage %q", u)
		}
	}

	if !slices.Contains(spec.Usages, certificatesv1.UsageServerAuth) {
		return "is not for server authentication"
	}
	block, rest := pem.Decode(spec.Request)
	if block == nil || block.Type != "CERTIFICATE REQUEST" || len(strings.TrimSpace(string(rest))) > 0 {
		return "is not one PEM block"
	}

	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil || csr.CheckSignature() != nil {
		return "cannot be read or is not signed by its key"
	}
	return r.nameProblem(csr, addresses)
}

// nameProblem returns what is wrong with the subject and alternative names of csr, or "".
func (r ServingRequest) nameProblem(csr *x509.CertificateRequest, addresses []netip.Addr) string {
	if csr.Subject.CommonName != r.request.Spec.Username {
		return fmt.Sprintf("has the common name %q", csr.Subject.CommonName)
	}
	if !slices.Equal(csr.Subject.Organization, []string{"system:nodes"}) {
		return fmt.Sprintf("has the organizations %q", csr.Subject.Organization)
	}

	if len(csr.EmailAddresses)+len(csr.URIs) > 0 {
		return "requests email addresses or URIs"
	}
	if len(csr.DNSNames)+len(csr.IPAddresses) == 0 {
		return "requests no name or address"
	}

	for _, name := range csr.DNSNames {
		if name != r.Node {
			return fmt.Sprintf("requests the name %q", name)
		}
	}

	for _, ip := range csr.IPAddresses {
		addr, ok := netip.AddrFromSlice(ip)
		if !ok || !slices.Contains(addresses, addr.Unmap()) {
			return fmt.Sprintf("requests %s, which is not a known address of the node", ip)
		}
	}
	return ""
}
