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
func (m *Manager) IssueGrant(ctx context.Context, actor, ref string, req GrantRequest) ([]byte, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	if req.Lifetime = cmp.Or(req.Lifetime, machineconfig.DefaultCredentialTTL); req.Lifetime < 0 || req.Lifetime > maxGrantLifetime {
		return nil, fleet.Errorf(fleet.Invalid, "access can last for five years at most").WithHint("keep it short: a single certificate cannot be revoked")
	}
	var config []byte
	switch req.API {
	case fleet.TalosAPI:
		if len(req.Roles) == 0 {
			req.Roles = machineconfig.TalosRoles()[:1]
		}
		if config, err = m.newTalosconfig(ctx, &c, req); err != nil {
			return nil, err
		}
	case fleet.KubernetesAPI:
		if config, err = machineconfig.UserKubeconfig(&c, req.Holder, req.Roles, req.Lifetime); err != nil {
			return nil, err
		}
	default:
		return nil, fleet.Errorf(fleet.Invalid, "a cluster has no API %q", req.API).WithHint("choose %s or %s", fleet.TalosAPI, fleet.KubernetesAPI)
	}
	return config, m.recordGrant(ctx, actor, c, req, config)
}

func (m *Manager) newTalosconfig(ctx context.Context, c *fleet.Cluster, req GrantRequest) ([]byte, error) {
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
	text := fmt.Sprintf("%s of %s handed out", what, c.Name)
	if req.Holder != "" {
		text += " for " + req.Holder
	}
	return m.Store.Audit(ctx, actor, verb, "cluster", c.ID, text)
}
