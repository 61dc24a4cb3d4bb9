package patches

import (
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// Texts, errors and events that leave this package contain no cluster secrets, and no values from the secret fields of the
// patches involved.

// redactError removes secrets from an error about a server in cluster c.
func (t *Trial) redactError(c fleet.Cluster, err error) error { return t.redactor(c).Error(err) }

// redactErrorAll removes the secrets of all affected clusters from an error.
func (t *Trial) redactErrorAll(err error) error {
	for _, c := range t.affectedClusters() {
		err = t.redactError(c, err)
	}
	return err
}

// RedactLine removes the secrets of all affected clusters from text, and joins it into one line.
func (t *Trial) RedactLine(text string) string {
	if text == "" {
		return ""
	}
	for _, c := range t.affectedClusters() {
		text = t.redactor(c).String(text)
	}
	return strings.Join(strings.Fields(text), " ")
}

func (t *Trial) affectedClusters() []fleet.Cluster {
	all, added := []fleet.Cluster{{}}, map[string]bool{"": true}
	add := func(id string) {
		if c, ok := t.after.cluster(id); ok && !added[id] {
			all, added[id] = append(all, c), true
		}
	}
	for _, s := range t.servers {
		add(s.before.Assignment.ClusterID)
		add(s.after.Assignment.ClusterID)
	}
	for _, layer := range t.layers {
		add(layer.cluster.ID)
	}
	return all
}

// newSecretSet returns an empty set that knows which variables hold secrets.
func (snap *snapshot) newSecretSet() *redact.SecretSet {
	return redact.NewSecretSet(snap.secretVariables)
}

// addClusterSecrets adds the secrets of a cluster's bundle and of the layers that its servers share.
func (snap *snapshot) addClusterSecrets(secrets *redact.SecretSet, c fleet.Cluster) {
	secrets.AddBundles(c.Secrets, c.AcceptedSecrets)
	if c.ID == "" {
		return
	}
	secrets.AddContents(snap.contents(fleet.ScopeCluster, c.ID))
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		secrets.AddContents(snap.contents(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role)))
	}
	if c.ConfigID != "" {
		secrets.AddContents(snap.contents(fleet.ScopeConfig, c.ConfigID))
	}
}

// redactor returns a redactor for a cluster, its layers, and the layers that the trial changes.
func (t *Trial) redactor(c fleet.Cluster) *diff.Redactor {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, ok := t.redactors[c.ID]; ok {
		return r
	}
	secrets := t.after.newSecretSet()
	secrets.AddSet(&t.secrets)
	t.after.addClusterSecrets(secrets, c)
	secrets.AddSet(t.changedLayerSecrets())
	r := secrets.Redactor()
	if t.redactors == nil {
		t.redactors = map[string]*diff.Redactor{}
	}
	t.redactors[c.ID] = r
	return r
}

// changedLayerSecrets returns the secrets of the layers that the trial changes. It parses each layer once, because files may change
// thousands of layers in many clusters. The caller holds t.mu.
func (t *Trial) changedLayerSecrets() *redact.SecretSet {
	if t.layerSecrets == nil {
		t.layerSecrets = t.after.newSecretSet()
		for _, layer := range t.layers {
			t.layerSecrets.AddContents(t.before.contents(layer.scope, layer.owner))
			t.layerSecrets.AddContents(t.after.contents(layer.scope, layer.owner))
		}
	}
	return t.layerSecrets
}
