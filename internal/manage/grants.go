package manage

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// GrantRequest describes a talosconfig or kubeconfig to issue.
type GrantRequest struct {
	API              fleet.API
	Holder           string
	Roles            []string // Talos roles or Kubernetes groups
	Lifetime         time.Duration
	Endpoints, Nodes []string // talosconfig only; default: all control planes, and one of them

	Rights fleet.KubernetesRights // kubeconfig only; without them, the cluster's own bindings decide
}

// TalosRoles returns the Talos roles that can be granted, most privileged first.
func TalosRoles() []string { return machineconfig.TalosRoles() }

var notInFileName = regexp.MustCompile(`[^a-z0-9]+`)

// GrantFileName returns a name such as prod-anna.yaml or prod-anna-talosconfig.yaml. holder is "" for an admin file.
func GrantFileName(cluster string, api fleet.API, holder string) string {
	parts := []string{cluster}
	if holder = strings.Trim(notInFileName.ReplaceAllString(strings.ToLower(holder), "-"), "-"); holder != "" {
		parts = append(parts, fmt.Sprintf("%.64s", holder))
	}
	switch {
	case api == fleet.TalosAPI:
		parts = append(parts, "talosconfig")
	case holder == "":
		parts = append(parts, "kubeconfig")
	}
	return strings.Join(parts, "-") + ".yaml"
}

// maxGrantLifetime is well below the ten years for which a cluster's CAs are valid.
const maxGrantLifetime = 5 * machineconfig.DefaultCredentialTTL

// IssueGrant creates a talosconfig or kubeconfig for a cluster and records who holds it.
func (m *Manager) IssueGrant(ctx context.Context, actor, ref string, req GrantRequest) ([]byte, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	if req.Lifetime = cmp.Or(req.Lifetime, machineconfig.DefaultCredentialTTL); req.Lifetime < 0 || req.Lifetime > maxGrantLifetime {
		return nil, fleet.Errorf(fleet.Invalid, "the maximum lifetime is five years").WithHint("keep it short: a single certificate cannot be revoked")
	}
	if err := checkAPI(req.API); err != nil {
		return nil, err
	}

	var config []byte
	switch {
	case req.Rights != fleet.KubernetesRights{}:
		req.Roles = append([]string{req.Rights.Group()}, req.Roles...)
		config, err = m.newBoundKubeconfig(ctx, &c, req)
	case req.API == fleet.KubernetesAPI:
		config, err = machineconfig.UserKubeconfig(&c, req.Holder, req.Roles, req.Lifetime)
	default:
		if len(req.Roles) == 0 {
			req.Roles = machineconfig.TalosRoles()[:1]
		}
		config, err = m.newTalosconfig(ctx, &c, req)
	}
	if err != nil {
		return nil, err
	}
	return config, m.recordGrant(ctx, actor, c, req, config)
}

func checkAPI(api fleet.API) error {
	if api != fleet.TalosAPI && api != fleet.KubernetesAPI {
		return fleet.Errorf(fleet.Invalid, "unknown API %q", api).WithHint("choose %s or %s", fleet.TalosAPI, fleet.KubernetesAPI)
	}
	return nil
}

// newBoundKubeconfig issues a kubeconfig, and binds its rights to its group. A binding to the user's name would also widen the
// files that the user got before.
func (m *Manager) newBoundKubeconfig(ctx context.Context, c *fleet.Cluster, req GrantRequest) ([]byte, error) {
	if req.API != fleet.KubernetesAPI {
		return nil, fleet.Errorf(fleet.Invalid, "a Kubernetes role and namespace apply only to a kubeconfig").WithHint("for a talosconfig, use Talos roles such as os:reader")
	}
	if err := req.Rights.Check(); err != nil {
		return nil, err
	}
	config, err := machineconfig.UserKubeconfig(c, req.Holder, req.Roles, req.Lifetime)
	if err != nil {
		return nil, err
	}
	if err := m.BindRights(ctx, c.ID, req.Rights); err != nil {
		return nil, err
	}
	return machineconfig.WithNamespace(config, cmp.Or(req.Rights.Namespace, "default"))
}

// talosAddresses returns the addresses of a cluster's control planes, and of one that talosctl can ask by default.
func (m *Manager) talosAddresses(ctx context.Context, clusterID string) (endpoints, node []string, err error) {
	servers, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: clusterID, Role: fleet.ControlPlane})
	for _, s := range servers {
		if s.Address() == "" {
			continue
		}
		endpoints = append(endpoints, s.Address())
		if node == nil || s.State == fleet.Ready && node[0] == endpoints[0] {
			node = []string{s.Address()}
		}
	}
	return endpoints, node, err
}

func (m *Manager) newTalosconfig(ctx context.Context, c *fleet.Cluster, req GrantRequest) ([]byte, error) {
	endpoints, node, err := m.talosAddresses(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	if len(req.Endpoints) > 0 {
		endpoints = req.Endpoints
	}
	if len(req.Nodes) > 0 {
		if node, err = m.Store.ServerAddresses(ctx, c.ID, req.Nodes); err != nil {
			return nil, err
		}
	}
	return machineconfig.TalosconfigWithRoles(c, req.Roles, req.Lifetime, endpoints, node)
}

// DismissGrant ends the warning about the expiry of a talosconfig or kubeconfig. The file stays valid until then.
func DismissGrant(ctx context.Context, st *store.Store, actor string, c fleet.Cluster, id string) (fleet.Grant, error) {
	g, err := st.DismissGrant(ctx, c.ID, id)
	if err != nil {
		return g, err
	}
	text := fmt.Sprintf("no expiry warning for the %s certificate of %s in %s", g.API.Title(), g.Holder, c.Name)
	return g, st.Audit(ctx, actor, "cluster.dismiss-access", "cluster", c.ID, text)
}

// RecordAdminKubeconfig records who holds an admin kubeconfig that a control plane has issued.
func (m *Manager) RecordAdminKubeconfig(ctx context.Context, actor string, c fleet.Cluster, config []byte) error {
	return m.recordGrant(ctx, actor, c, GrantRequest{API: fleet.KubernetesAPI, Roles: []string{"system:masters"}}, config)
}

func (m *Manager) recordGrant(ctx context.Context, actor string, c fleet.Cluster, req GrantRequest, config []byte) error {
	all, err := machineconfig.ParseIdentities(config)
	if err != nil {
		return err
	}
	g := fleet.Grant{ID: fleet.NewID(), ClusterID: c.ID, ExpiresAt: all[0].NotAfter, API: req.API, Holder: cmp.Or(req.Holder, actor), IssuedBy: actor, Roles: req.Roles, Certificate: all[0].Certificate}
	if caller := rights.CallerOf(ctx); caller != nil {
		g.Person = caller.Person
	}
	if err := m.Store.AddGrant(ctx, g); err != nil {
		return err
	}
	verb, file := "cluster.talosconfig", "talosconfig"
	if req.API == fleet.KubernetesAPI {
		verb, file = "cluster.kubeconfig", "kubeconfig"
	}
	what := "admin " + file
	if len(req.Roles) != 1 || req.Roles[0] != "os:admin" && req.Roles[0] != "system:masters" {
		what = fmt.Sprintf("%s (%s)", file, cmp.Or(strings.Join(req.Roles, ", "), "no group"))
	}
	text := fmt.Sprintf("%s of %s issued", what, c.Name)
	if req.Holder != "" {
		text += " for " + req.Holder
	}
	return m.Store.Audit(ctx, actor, verb, "cluster", c.ID, text)
}
