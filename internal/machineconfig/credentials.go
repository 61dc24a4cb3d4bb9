package machineconfig

import (
	"crypto/sha256"
	stdx509 "crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// DefaultCredentialTTL is the default lifetime of a talosconfig or kubeconfig, as in talosctl.
const DefaultCredentialTTL = 365 * 24 * time.Hour

// TalosRoles returns the roles that users can have, most privileged first.
func TalosRoles() []string {
	return []string{string(role.Admin), string(role.Operator), string(role.Reader), string(role.EtcdBackup), string(role.ImageVerifier), string(role.MetaWriter)}
}

// TalosconfigWithRoles issues a talosconfig that is valid for ttl. nodes are the default targets of talosctl.
func TalosconfigWithRoles(cluster *fleet.Cluster, roles []string, ttl time.Duration, endpoints, nodes []string) ([]byte, error) {
	for _, r := range roles {
		if !slices.Contains(TalosRoles(), r) {
			return nil, fleet.Errorf(fleet.Invalid, "Talos has no user role %q", r).WithHint("choose from %s", strings.Join(TalosRoles(), ", "))
		}
	}
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return nil, err
	}
	set, _ := role.Parse(roles)
	cert, err := bundle.GenerateTalosAPIClientCertificateWithTTL(set, ttl)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: talosconfig: %w", cluster.Name, err)
	}
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return nil, err
	}
	c := clientconfig.NewConfig(cluster.Name, endpoints, caBundle(t.talos, t.talosExtra), cert)
	c.Contexts[c.Context].Nodes = nodes
	return c.Bytes()
}

// UserKubeconfig issues a kubeconfig for a user and groups that is valid for ttl. Kubernetes RBAC decides their permissions.
func UserKubeconfig(cluster *fleet.Cluster, user string, groups []string, ttl time.Duration) ([]byte, error) {
	for _, name := range append([]string{user}, groups...) {
		if strings.TrimSpace(name) == "" || strings.HasPrefix(name, "system:") {
			return nil, fleet.Errorf(fleet.Invalid, "%q is not a valid user or group name: Kubernetes reserves the system: prefix", name).
				WithHint("for full permissions, omit the name to get an admin kubeconfig")
		}
	}
	return issueKubeconfig(cluster, user, groups, ttl)
}

// AdminKubeconfig issues a kubeconfig with full permissions, as Talos does.
func AdminKubeconfig(cluster *fleet.Cluster, ttl time.Duration) ([]byte, error) {
	return issueKubeconfig(cluster, "admin", []string{"system:masters"}, ttl)
}

func issueKubeconfig(cluster *fleet.Cluster, user string, groups []string, ttl time.Duration) ([]byte, error) {
	bundle, err := loadBundle(cluster.Secrets)
	if err != nil {
		return nil, err
	}
	ca, err := x509.NewCertificateAuthorityFromCertificateAndKey(bundle.Certs.K8s)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: Kubernetes CA: %w", cluster.Name, err)
	}
	now := bundle.Clock.Now()
	options := []x509.Option{
		x509.CommonName(user), x509.NotBefore(now.Add(-time.Minute)), x509.NotAfter(now.Add(ttl)),
		x509.KeyUsage(stdx509.KeyUsageDigitalSignature), x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth}),
	}
	if len(groups) > 0 {
		options = append(options, x509.Organization(groups...))
	}
	pair, err := x509.NewKeyPair(ca, options...)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: kubeconfig: %w", cluster.Name, err)
	}
	cert := x509.NewCertificateAndKeyFromKeyPair(pair)
	t, err := loadTrustedCAs(cluster)
	if err != nil {
		return nil, err
	}

	c, name := api.NewConfig(), user+"@"+cluster.Name
	c.Clusters[cluster.Name] = &api.Cluster{Server: cluster.Endpoint, CertificateAuthorityData: caBundle(t.kubernetes, t.kubernetesExtra)}
	c.AuthInfos[name] = &api.AuthInfo{ClientCertificateData: cert.Crt, ClientKeyData: cert.Key}
	c.Contexts[name] = &api.Context{Cluster: cluster.Name, AuthInfo: name, Namespace: "default"}
	c.CurrentContext = name
	return clientcmd.Write(*c)
}

// WithNamespace returns the kubeconfig with the default namespace of every context set.
func WithNamespace(kubeconfig []byte, namespace string) ([]byte, error) {
	c, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return nil, err
	}
	for _, context := range c.Contexts {
		context.Namespace = namespace
	}
	return clientcmd.Write(*c)
}

// ContextIdentity describes the client identity in one context of a talosconfig or kubeconfig.
type ContextIdentity struct {
	API           fleet.API `json:"opens"`
	Context       string    `json:"context"`
	Current       bool      `json:"current"` // the file's default context
	Endpoints     []string  `json:"at"`
	Nodes         []string  `json:"nodes,omitempty"`
	Name          string    `json:"name,omitempty"` // empty for Talos, whose certificates have no name
	Roles         []string  `json:"as"`             // Talos roles or Kubernetes groups
	NotBefore     time.Time `json:"from,omitzero"`
	NotAfter      time.Time `json:"until,omitzero"`
	UnknownReason string    `json:"why,omitempty"` // why the identity is unknown; empty if it is known

	Certificate string `json:"certificate,omitempty"` // hex SHA-256 of the client certificate
}

// ParseIdentities returns the identity and validity period of each context in a talosconfig or kubeconfig.
func ParseIdentities(text []byte) (all []ContextIdentity, err error) {
	if err := explainLimit(yamlnode.Check(string(text), yamlnode.File)); err != nil {
		return nil, err
	}
	if c, err := clientconfig.FromBytes(text); err == nil && len(c.Contexts) > 0 {
		for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
			entry := c.Contexts[name]
			identity := ContextIdentity{API: fleet.TalosAPI, Context: name, Current: name == c.Context, Endpoints: entry.Endpoints, Nodes: entry.Nodes}
			cert, _ := base64.StdEncoding.DecodeString(entry.Crt)
			identity.setFromCertificate(cert)
			all = append(all, identity)
		}
		return all, nil
	}
	c, err := clientcmd.Load(text)
	if err != nil || len(c.Contexts) == 0 {
		if err := incoming.CheckSyntax(text); err != nil {
			return nil, err
		}
		return nil, fleet.Errorf(fleet.Invalid, "not a talosconfig or kubeconfig").WithHint("specify the file that talosctl or kubectl uses")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		entry := c.Contexts[name]
		identity := ContextIdentity{API: fleet.KubernetesAPI, Context: name, Current: name == c.CurrentContext}
		if cluster := c.Clusters[entry.Cluster]; cluster != nil {
			identity.Endpoints = []string{cluster.Server}
		}
		switch user := c.AuthInfos[entry.AuthInfo]; {
		case user == nil:
			identity.UnknownReason = "it has no user"
		case user.Exec != nil && len(user.ClientCertificateData) == 0:
			identity.UnknownReason = "it authenticates with an exec plugin"
		default:
			identity.setFromCertificate(user.ClientCertificateData)
		}
		all = append(all, identity)
	}
	return all, nil
}

func (i *ContextIdentity) setFromCertificate(cert []byte) {
	block, _ := pem.Decode(cert)
	if block == nil {
		i.UnknownReason = "it has no client certificate"
		return
	}
	crt, err := stdx509.ParseCertificate(block.Bytes)
	if err != nil {
		i.UnknownReason = "its client certificate cannot be read"
		return
	}
	i.Name, i.Roles, i.NotBefore, i.NotAfter = crt.Subject.CommonName, crt.Subject.Organization, crt.NotBefore, crt.NotAfter
	i.Certificate = fmt.Sprintf("%x", sha256.Sum256(crt.Raw))
}
