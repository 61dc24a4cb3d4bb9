package patches

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// What leaves this package as text, errors and events, holds no secret of a cluster, nor one that a patch in question
// has in a field for secrets.

// hide takes secrets out of an error about a server of a cluster.
func (t *Trial) hide(c fleet.Cluster, err error) error { return t.redactor(c).Error(err) }

// hideAll takes the secrets of all clusters that a trial touches out of an error.
func (t *Trial) hideAll(err error) error {
	for _, c := range t.touchedClusters() {
		err = t.hide(c, err)
	}
	return err
}

// HideText takes the secrets of all clusters that a trial touches out of a text, and makes one line of it.
func (t *Trial) HideText(text string) string {
	if text == "" {
		return ""
	}
	for _, c := range t.touchedClusters() {
		text = t.redactor(c).String(text)
	}
	return strings.Join(strings.Fields(text), " ")
}

func (t *Trial) touchedClusters() []fleet.Cluster {
	all, seen := []fleet.Cluster{{}}, map[string]bool{"": true}
	add := func(id string) {
		if c, ok := t.after.cluster(id); ok && !seen[id] {
			all, seen[id] = append(all, c), true
		}
	}
	for _, s := range t.servers {
		add(s.was.Assignment.ClusterID)
		add(s.is.Assignment.ClusterID)
	}
	for _, of := range t.layers {
		add(of.cluster.ID)
	}
	return all
}

// known begins to gather what must not be shown of records.
func (n *snapshot) known() *redact.Secrets { return redact.With(n.secrets) }

// shared adds what the servers of a cluster have in common.
func (n *snapshot) shared(k *redact.Secrets, c fleet.Cluster) {
	k.Bundle(c.Secrets, c.AcceptedSecrets)
	if c.ID == "" {
		return
	}
	k.Contents(n.contents(fleet.ScopeCluster, c.ID))
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		k.Contents(n.contents(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role)))
	}
	if c.ConfigID != "" {
		k.Contents(n.contents(fleet.ScopeConfig, c.ConfigID))
	}
}

// redactor knows the secrets of a cluster and of its layers, and those of the layers that a trial changes.
func (t *Trial) redactor(c fleet.Cluster) *diff.Redactor {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, ok := t.hiders[c.ID]; ok {
		return r
	}
	k := t.after.known()
	t.after.shared(k, c)
	for _, of := range t.layers {
		k.Contents(t.before.contents(of.scope, of.owner))
		k.Contents(t.after.contents(of.scope, of.owner))
	}
	r := k.Redactor()
	if t.hiders == nil {
		t.hiders = map[string]*diff.Redactor{}
	}
	t.hiders[c.ID] = r
	return r
}
