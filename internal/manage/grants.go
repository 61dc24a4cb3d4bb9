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

// NewGrant is what a file is to open, for whom and for how long.
type NewGrant struct {
	Opens            fleet.API
	For              string
	As               []string // roles of Talos, or groups of Kubernetes
	Lasts            time.Duration
	Endpoints, Nodes []string // of a talosconfig; none: the control planes, and one of them
}

// TalosRoles are those that people can have, the mightiest first.
func TalosRoles() []string { return machineconfig.TalosRoles() }

// longest is how long a file may open a cluster: its authorities live for ten years.
const longest = 5 * machineconfig.DefaultCredentialTTL

// Grant makes a file that opens a cluster, and writes down who has it.
func (m *Manager) Grant(ctx context.Context, actor, ref string, n NewGrant) ([]byte, error) {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	if n.Lasts = cmp.Or(n.Lasts, machineconfig.DefaultCredentialTTL); n.Lasts < 0 || n.Lasts > longest {
		return nil, fleet.Errorf(fleet.Invalid, "access can last for five years at most").WithHint("short is safe: nobody can take it back alone")
	}
	var config []byte
	switch n.Opens {
	case fleet.TalosAPI:
		if len(n.As) == 0 {
			n.As = machineconfig.TalosRoles()[:1]
		}
		if config, err = m.talosconfig(ctx, &c, n); err != nil {
			return nil, err
		}
	case fleet.KubernetesAPI:
		if config, err = machineconfig.UserKubeconfig(&c, n.For, n.As, n.Lasts); err != nil {
			return nil, err
		}
	default:
		return nil, fleet.Errorf(fleet.Invalid, "a cluster has no API %q", n.Opens).WithHint("choose %s or %s", fleet.TalosAPI, fleet.KubernetesAPI)
	}
	return config, m.noteGrant(ctx, actor, c, n, config)
}

func (m *Manager) talosconfig(ctx context.Context, c *fleet.Cluster, n NewGrant) ([]byte, error) {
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
	return machineconfig.TalosconfigWithRoles(c, n.As, n.Lasts, endpoints, node)
}

// NoteKubeconfig writes down who has a kubeconfig that a control plane has made for an administrator.
func (m *Manager) NoteKubeconfig(ctx context.Context, actor string, c fleet.Cluster, config []byte) error {
	return m.noteGrant(ctx, actor, c, NewGrant{Opens: fleet.KubernetesAPI, As: []string{"system:masters"}}, config)
}

func (m *Manager) noteGrant(ctx context.Context, actor string, c fleet.Cluster, n NewGrant, config []byte) error {
	all, err := machineconfig.ParseIdentities(config)
	if err != nil {
		return err
	}
	g := fleet.Grant{ID: fleet.NewID(), ClusterID: c.ID, ExpiresAt: all[0].NotAfter, API: n.Opens, Holder: cmp.Or(n.For, actor), IssuedBy: actor, Roles: n.As, Certificate: all[0].Certificate}
	if err := m.Store.AddGrant(ctx, g); err != nil {
		return err
	}
	verb, file := "cluster.talosconfig", "talosconfig"
	if n.Opens == fleet.KubernetesAPI {
		verb, file = "cluster.kubeconfig", "kubeconfig"
	}
	what := "admin " + file
	if len(n.As) != 1 || n.As[0] != "os:admin" && n.As[0] != "system:masters" {
		what = fmt.Sprintf("%s (%s)", file, cmp.Or(strings.Join(n.As, ", "), "no group"))
	}
	text := fmt.Sprintf("%s of %s handed out", what, c.Name)
	if n.For != "" {
		text += " for " + n.For
	}
	return m.Store.Audit(ctx, actor, verb, "cluster", c.ID, text)
}
