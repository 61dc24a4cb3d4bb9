package kubeapi

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// identity is an authenticated client: the common name and organizations of its certificate.
type identity struct {
	name   string
	groups []string
}

const (
	mastersGroup       = "system:masters"
	nodesGroup         = "system:nodes"
	nodePrefix         = "system:node:"
	authenticatedGroup = "system:authenticated"
)

// serverTLSConfig requests a client certificate but leaves verification to authenticate. As with kube-apiserver, a bad
// certificate gets a 401, not a failed handshake.
func serverTLSConfig(conf *tls.Config) *tls.Config {
	conf = conf.Clone()
	conf.ClientAuth = tls.RequestClientCert
	conf.NextProtos = nil // net/http adds h2 and http/1.1
	return conf
}

func (s *apiServer) authenticate(r *http.Request) (identity, bool) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 || s.conf.TLS.ClientCAs == nil {
		return identity{}, false
	}
	cert := r.TLS.PeerCertificates[0]
	if !s.trusts(cert, r.TLS.PeerCertificates[1:]) || cert.Subject.CommonName == "" {
		return identity{}, false
	}
	return identity{name: cert.Subject.CommonName, groups: append(slices.Clone(cert.Subject.Organization), authenticatedGroup)}, true
}

// trusts reports whether a client certificate is valid now. Signatures are checked once, because kubelets send requests all the time.
func (s *apiServer) trusts(cert *x509.Certificate, intermediates []*x509.Certificate) bool {
	if until, ok := s.verified.Load(string(cert.Raw)); ok && time.Now().Before(until.(time.Time)) {
		return true
	}
	pool := x509.NewCertPool()
	for _, c := range intermediates {
		pool.AddCert(c)
	}
	chains, err := cert.Verify(x509.VerifyOptions{Roots: s.conf.TLS.ClientCAs, Intermediates: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		return false
	}
	first := slices.MinFunc(chains[0], func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	s.verified.Store(string(cert.Raw), first.NotAfter)
	return true
}

// authorize allows masters everything, nodes the requests of a kubelet, everyone the self-reviews, and what RBAC allows.
func (s *apiServer) authorize(q *request) error {
	if q.review != nil || q.user.isAllowed(q.verb, q.res, q.subresource, q.namespace, q.name) {
		return nil
	}
	if s.isBound(q.user, authorizationv1.ResourceAttributes{
		Verb: q.verb, Group: q.res.version.Group, Resource: q.res.plural, Subresource: q.subresource, Namespace: q.namespace, Name: q.name,
	}) {
		return nil
	}
	scope := "at the cluster scope"
	if q.namespace != "" {
		scope = fmt.Sprintf("in the namespace %q", q.namespace)
	}
	what := q.res.plural
	if q.subresource != "" {
		what += "/" + q.subresource
	}
	return apierrors.NewForbidden(q.res.groupResource(), q.name, fmt.Errorf("User %q cannot %s resource %q in API group %q %s",
		q.user.name, q.verb, what, q.res.version.Group, scope))
}

// nodeName returns the node's name if the identity is a kubelet.
func (id identity) nodeName() (string, bool) {
	name, isNode := strings.CutPrefix(id.name, nodePrefix)
	return name, isNode && slices.Contains(id.groups, nodesGroup)
}

func (id identity) isAllowed(verb string, res *resource, sub, namespace, name string) bool {
	if slices.Contains(id.groups, mastersGroup) {
		return true
	}
	node, isNode := id.nodeName()
	if !isNode {
		return false
	}

	reading := verb == "get" || verb == "list" || verb == "watch"
	switch res {
	case nodes: // NodeRestriction further limits the changes
		return reading || verb == "create" || ((verb == "patch" || verb == "update") && name == node)
	case pods:
		return reading || verb == "create" || verb == "delete" || sub == "eviction" || sub == "status"
	case events:
		return verb == "create" || verb == "update" || verb == "patch"
	case leases:
		return namespace == corev1.NamespaceNodeLease && (name == node || verb == "create")
	case csrs:
		return verb == "create" || verb == "get" || verb == "list" || verb == "watch"
	case services, endpoints, configmaps, secrets, serviceAccounts, namespaces:
		return reading
	}

	return false
}

// selfReviews maps paths to the handlers behind kubectl auth whoami and kubectl auth can-i.
var selfReviews = map[string]func(*apiServer, *request, []byte) (any, error){
	"authentication.k8s.io/v1/selfsubjectreviews":      reviewSelfSubject,
	"authorization.k8s.io/v1/selfsubjectaccessreviews": reviewSelfAccess,
}

func (s *apiServer) serveReview(w http.ResponseWriter, q *request) error {
	data, _, err := q.readBody(jsonMediaType)
	if err != nil {
		return err
	}
	v, err := q.review(s, q, data)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusCreated, v)
	return nil
}

func reviewSelfSubject(_ *apiServer, q *request, data []byte) (any, error) {
	var review authenticationv1.SelfSubjectReview
	if err := decodeJSON(data, &review); err != nil {
		return nil, err
	}
	review.Kind, review.APIVersion = "SelfSubjectReview", authenticationv1.SchemeGroupVersion.String()
	review.Status.UserInfo = authenticationv1.UserInfo{Username: q.user.name, Groups: q.user.groups}
	return &review, nil
}

func reviewSelfAccess(s *apiServer, q *request, data []byte) (any, error) {
	var review authorizationv1.SelfSubjectAccessReview
	if err := decodeJSON(data, &review); err != nil {
		return nil, err
	}
	review.Kind, review.APIVersion = "SelfSubjectAccessReview", authorizationv1.SchemeGroupVersion.String()
	review.Status.Allowed = slices.Contains(q.user.groups, mastersGroup)
	if a := review.Spec.ResourceAttributes; a != nil && !review.Status.Allowed {
		for _, res := range resources {
			if res.plural == a.Resource && res.version.Group == a.Group {
				review.Status.Allowed = q.user.isAllowed(a.Verb, res, a.Subresource, a.Namespace, a.Name)
			}
		}
		review.Status.Allowed = review.Status.Allowed || s.isBound(q.user, *a)
	}
	return &review, nil
}
