package manage

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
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
}

// TalosRoles returns the Talos roles that can be granted, most privileged first.
func TalosRoles() []string { return machineconfig.TalosRoles() }

// maxGrantLifetime is well below the ten years for which a cluster's CAs are valid.
const maxGrantLifetime = 5 * machineconfig.DefaultCredentialTTL

// IssueGrant creates a talosconfig or kubeconfig for a cluster and records who holds it.
func (m *Manager) IssueGrant(ctx context.Context, actor, ref string, n GrantRequest) ([]byte, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	if n.Lifetime = cmp.Or(n.Lifetime, machineconfig.DefaultCredentialTTL); n.Lifetime < 0 || n.Lifetime > maxGrantLifetime {
		return nil, fleet.Errorf(fleet.Invalid, "access can last for five years at most").WithHint("short is safe: nobody can take it back alone")
	}
	var config []byte
	switch n.API {
	case fleet.TalosAPI:
		if len(n.Roles) == 0 {
			n.Roles = machineconfig.TalosRoles()[:1]
		}
		if config, err = m.newTalosconfig(ctx, &c, n); err != nil {
			return nil, err
		}
	case fleet.KubernetesAPI:
		if config, err = machineconfig.UserKubeconfig(&c, n.Holder, n.Roles, n.Lifetime); err != nil {
			return nil, err
		}
	default:
		return nil, fleet.Errorf(fleet.Invalid, "a cluster has no API %q", n.API).WithHint("choose %s or %s", fleet.TalosAPI, fleet.KubernetesAPI)
	}
	return config, m.recordGrant(ctx, actor, c, n, config)
}

func (m *Manager) newTalosconfig(ctx context.Context, c *fleet.Cluster, n GrantRequest) ([]byte, error) {
	servers, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, Role: fleet.ControlPlane})
	if err != nil {
		return nil, err
	}
	var endpoints, node []string
	for _, s := range servers {
		if s.Address() == "" {
			continue
		}
		endpoints = append(endpoints, s.Address())
		if node == nil || s.State == fleet.Ready && node[0] == endpoints[0] {
			node = []string{s.Address()}
		}
	}
	if len(n.Endpoints) > 0 {
		endpoints = n.Endpoints
	}
	if len(n.Nodes) > 0 {
		node = n.Nodes
	}
	return machineconfig.TalosconfigWithRoles(c, n.Roles, n.Lifetime, endpoints, node)
}

// RecordAdminKubeconfig records who holds an admin kubeconfig that a control plane has issued.
func (m *Manager) RecordAdminKubeconfig(ctx context.Context, actor string, c fleet.Cluster, config []byte) error {
	return m.recordGrant(ctx, actor, c, GrantRequest{API: fleet.KubernetesAPI, Roles: []string{"system:masters"}}, config)
}

func (m *Manager) recordGrant(ctx context.Context, actor string, c fleet.Cluster, n GrantRequest, config []byte) error {
	all, err := machineconfig.ParseIdentities(config)
	if err != nil {
		return err
	}
	g := fleet.Grant{ID: fleet.NewID(), ClusterID: c.ID, ExpiresAt: all[0].NotAfter, API: n.API, Holder: cmp.Or(n.Holder, actor), IssuedBy: actor, Roles: n.Roles, Certificate: all[0].Certificate}
	if err := m.Store.AddGrant(ctx, g); err != nil {
		return err
	}
	verb, file := "cluster.talosconfig", "talosconfig"
	if n.API == fleet.KubernetesAPI {
		verb, file = "cluster.kubeconfig", "kubeconfig"
	}
	what := "admin " + file
	if len(n.Roles) != 1 || n.Roles[0] != "os:admin" && n.Roles[0] != "system:masters" {
		what = fmt.Sprintf("%s (%s)", file, cmp.Or(strings.Join(n.Roles, ", "), "no group"))
	}
	text := fmt.Sprintf("%s of %s handed out", what, c.Name)
	if n.Holder != "" {
		text += " for " + n.Holder
	}
	return m.Store.Audit(ctx, actor, verb, "cluster", c.ID, text)
}
