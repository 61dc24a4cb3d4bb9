package gitops

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *applier) stageClusters(ctx context.Context, docs []fleetfile.Cluster) {
	for _, doc := range docs { // first the names, because a policy may name a cluster that comes later
		if _, exists := a.findCluster(doc.Name); !exists {
			c := fleet.Cluster{ID: fleet.NewID(), Name: doc.Name, CreatedAt: a.m.Now()}
			a.after.Clusters[c.ID] = c
		}
	}
	stageEach(ctx, a, docs, a.stageCluster)
}

func (a *applier) findCluster(name string) (fleet.Cluster, bool) {
	return findIn(a.after.Clusters, func(c fleet.Cluster) bool { return c.Name == name })
}

// findID returns the ID of the record that a field names, or "" if the field is empty.
func findID[T any](kind, name string, records map[string]T, nameOf func(T) string) (string, error) {
	if name == "" {
		return "", nil
	}
	var names []string
	for id, r := range records {
		if names = append(names, nameOf(r)); nameOf(r) == name {
			return id, nil
		}
	}
	slices.Sort(names)
	return "", unknownNameError(kind, name, names)
}

func (a *applier) clusterID(path, name string) (string, error) {
	id, err := findID("cluster", name, a.after.Clusters, func(c fleet.Cluster) string { return c.Name })
	return id, fleetfile.AtField(path, err)
}

// configAndSchematicIDs resolves the fields config and schematic.
func (a *applier) configAndSchematicIDs(config, schematic string) (configID, schematicID string, err error) {
	if configID, err = findID("config", config, a.after.Configs, func(c fleet.Config) string { return c.Name }); err != nil {
		return "", "", fleetfile.AtField("config", err)
	}
	schematicID, err = findID("schematic", schematic, a.after.Schematics, func(s fleet.Schematic) string { return s.Name })
	return configID, schematicID, fleetfile.AtField("schematic", err)
}

func (a *applier) stageCluster(ctx context.Context, doc fleetfile.Cluster) (id string, err error) {
	c, _ := a.findCluster(doc.Name)
	if err := a.claim(kindCluster, c.Name, c.ID); err != nil {
		return "", err
	}
	if c.ConfigID, c.SchematicID, err = a.configAndSchematicIDs(doc.Config, doc.Schematic); err != nil {
		return "", err
	}
	if c.VSwitchID = ""; doc.VSwitch != "" {
		if c.VSwitchID, err = a.after.vSwitchNames().find("vSwitch", doc.VSwitch); err != nil {
			return "", fleetfile.AtField("vSwitch", err)
		}
	}
	if doc, err = a.withDefaults(ctx, c, doc); err != nil {
		return "", err
	}
	c.PrivateNetwork, c.PrivateMTU = doc.PrivateNetwork, doc.PrivateMTU
	links := a.linker()
	if err := links.Link(ctx, &c, &doc.LoadBalancer, nil); err != nil {
		return "", fleetfile.AtField("loadBalancer", err)
	}
	if err := links.Link(ctx, &c, nil, &doc.CloudNetwork); err != nil {
		return "", fleetfile.AtField("cloudNetwork", err)
	}
	if policy := fleet.DiskPolicy(doc.DiskPolicy); cmp.Or(policy, fleet.CleanOnly) != cmp.Or(c.DiskPolicy, fleet.CleanOnly) {
		c.DiskPolicy = policy
	}
	if err := fleetfile.AtField("diskPolicy", c.DiskPolicy.Check()); err != nil {
		return "", err
	}
	if err := fleetfile.AtField("privateNetwork", manage.CheckPrivateNetwork(c)); err != nil {
		return "", err
	}
	if doc.Secrets != (fleetfile.Value{}) {
		a.claimPart(c.ID, "secrets", true)
	}

	if old, exists := a.before.Clusters[c.ID]; exists { // the policy first, because it decides what the version means
		if err = a.stagePolicy(ctx, c, doc.Policy); err == nil {
			err = a.changeCluster(ctx, old, c, doc)
		}
	} else {
		if err = a.createCluster(ctx, c, doc); err == nil {
			err = a.stagePolicy(ctx, c, doc.Policy)
		}
	}
	if err != nil {
		return "", err
	}
	return c.ID, a.stageClusterParts(ctx, c, doc)
}

func (a *applier) linker() manage.Linker {
	return manage.Linker{Manager: a.m, Accounts: values(a.after.accounts), Clusters: values(a.after.Clusters), IsPlan: true}
}

// withDefaults fills in what the document of a Cloud cluster may omit. An empty value still unlinks.
func (a *applier) withDefaults(ctx context.Context, c fleet.Cluster, doc fleetfile.Cluster) (fleetfile.Cluster, error) {
	keep := func(path string, value *string, stored string) {
		if !doc.Source.Has(path) {
			*value = cmp.Or(*value, stored)
		}
	}
	if doc.Cloud == nil && !a.before.specs[c.ID].Exists() {
		if doc.Endpoint == "" {
			return doc, fleet.Errorf(fleet.Invalid, "endpoint is missing in Cluster %s", c.Name).
				WithHint("add endpoint: https://HOST:6443, or the field cloud to have its servers ordered")
		}
		if c.Endpoint == "" || c.Endpoint != c.Cloud.Balancer.Endpoint {
			return doc, nil
		}
		ordered, err := a.m.Store.ResourceOrders(ctx, c.ID)
		if slices.ContainsFunc(ordered, func(o fleet.ResourceOrder) bool {
			return o.Kind == fleet.BalancerOrder && o.ProviderID == c.Cloud.Balancer.ID
		}) {
			keep("loadBalancer", &doc.LoadBalancer, c.LoadBalancer) // nothing else would keep the endpoint's targets
		}
		return doc, err
	}

	doc.Endpoint = cmp.Or(doc.Endpoint, c.Endpoint, fleet.PendingEndpoint)
	keep("loadBalancer", &doc.LoadBalancer, c.LoadBalancer)
	keep("cloudNetwork", &doc.CloudNetwork, c.CloudNetwork)
	keep("privateNetwork", &doc.PrivateNetwork, c.PrivateNetwork)

	_, exists := a.before.Clusters[c.ID]
	usesCilium := !exists && setupOf(doc, true).CNI == fleet.Cilium || a.before.firewalls[c.ID].CNI == fleet.Cilium
	if doc.Cloud != nil && doc.Firewall != nil && doc.Firewall.On && doc.Firewall.CNI == "" && usesCilium {
		doc.Firewall = new(*doc.Firewall)
		doc.Firewall.CNI = fleet.Cilium
	}
	return doc, nil
}

func (a *applier) stageClusterParts(ctx context.Context, c fleet.Cluster, doc fleetfile.Cluster) error {
	a.implied[c.ID] = a.impliedParts(c, doc)
	if err := a.stageLayer(ctx, c.Name, fileLayer{fleet.ScopeCluster, c.ID, ""}, doc.Layer); err != nil {
		return err
	}
	if err := a.stageLayer(ctx, c.Name, fileLayer{fleet.ScopeRole, c.ID, fleet.ControlPlane}, doc.ControlPlanes); err != nil {
		return err
	}
	if err := a.stageLayer(ctx, c.Name, fileLayer{fleet.ScopeRole, c.ID, fleet.Worker}, doc.Workers); err != nil {
		return err
	}
	if err := a.stageGates(c, doc.Gates); err != nil {
		return err
	}
	if err := a.stageBackups(c, doc.Backups); err != nil {
		return err
	}
	if err := a.stageApproval(c, doc.RequireApproval); err != nil {
		return err
	}
	return a.stageFirewall(c, doc.Firewall)
}

func (a *applier) createCluster(ctx context.Context, c fleet.Cluster, doc fleetfile.Cluster) (err error) {
	c.Endpoint, c.Issuer, c.ConfigForm = doc.Endpoint, doc.Issuer, fleet.ReleaseTag(doc.ConfigForm)
	c.TalosVersion = a.talosVersion(ctx, doc.TalosVersion, a.m.DefaultTalos(ctx), false)
	c.KubernetesVersion = kubernetesVersion(doc.KubernetesVersion, machineconfig.DefaultKubernetesFor(c.TalosVersion))

	checked := c
	if doc.Secrets != (fleetfile.Value{}) {
		checked.BootstrappedAt = c.CreatedAt // see checkNewClusters
	}
	if err := checkClusterFields(checked); err != nil {
		return err
	}
	if doc.Secrets != (fleetfile.Value{}) {
		a.importedClusters = append(a.importedClusters, c.Name)
	}
	if c.Secrets, err = a.newClusterSecrets(c, doc); err != nil {
		return fleetfile.AtField("secrets", err)
	}

	a.after.Clusters[c.ID] = c
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		_, err := e.CreateCluster(ctx, a.after.Clusters[c.ID])
		return err
	})
	a.addEvent("cluster.create", "cluster", c.ID, strings.TrimSuffix("created "+c.Name+" at "+c.Endpoint, " at "+fleet.PendingEndpoint))
	return nil
}

// checkClusterFields is like manage.CheckCluster, and names the field where it can.
func checkClusterFields(c fleet.Cluster) error {
	if err := fleet.CheckName("cluster", c.Name); err != nil {
		return err
	}
	if err := fleetfile.AtField("endpoint", fleet.CheckEndpoint(c.Name, manage.EndpointWithPort(c))); err != nil {
		return err
	}
	if err := fleetfile.AtField("talosVersion", machineconfig.CheckTalosVersion(c.NextTalos())); err != nil {
		return err
	}
	if err := fleetfile.AtField("kubernetesVersion", machineconfig.CheckVersions(c.NextTalos(), c.NextKubernetes())); err != nil {
		return err
	}
	return manage.CheckCluster(c)
}

func (a *applier) newClusterSecrets(c fleet.Cluster, doc fleetfile.Cluster) ([]byte, error) {
	v := doc.Secrets
	if v == (fleetfile.Value{}) {
		return a.m.GenerateSecrets(c.TalosVersion)
	}
	text, defined := a.secrets[v.Secret]
	if v.Secret != "" && !defined {
		return nil, fleet.Errorf(fleet.Refused, "the secrets of cluster %s are not in the files, and new ones would lock its nodes out", c.Name).
			WithHint("add the file with the secret %s; export and import write it with --seal. For a new, independent cluster, remove this line", v.Secret)
	}
	bundle := []byte(cmp.Or(text, v.Text))
	if a.imported == nil && doc.Cloud == nil { // stageCloud finds out
		a.warn("secrets", fleet.Errorf(fleet.Invalid, "cluster %s has existing secrets, so its nodes may already be running", c.Name).
			WithHint("if so, adopt them after the apply: %s", fleet.Command("cluster adopt", c.Name)))
	}
	return bundle, machineconfig.CheckSecrets(bundle, c.TalosVersion)
}

func (a *applier) changeCluster(ctx context.Context, old, c fleet.Cluster, doc fleetfile.Cluster) (err error) {
	if c, err = a.changeIdentity(ctx, c, doc); err != nil {
		return err
	}
	if c, err = a.changeVersions(ctx, c, doc); err != nil || reflect.DeepEqual(c, old) {
		return err
	}
	if err := checkClusterFields(c); err != nil {
		return err
	}

	a.after.Clusters[c.ID] = c
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateCluster(ctx, c) })
	if summary := manage.DescribeClusterChange(a.after.Records, old, c); summary != manage.NothingChanged {
		a.addEvent("cluster.update", "cluster", c.ID, c.Name+": "+summary)
	}
	if !slices.Equal(c.Secrets, old.Secrets) {
		a.needsSecrets = true
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.ReplaceSecrets(ctx, c.ID, c.Secrets) })
		a.addEvent("cluster.secrets", "cluster", c.ID, "replaced the secrets of "+c.Name)
	}
	return nil
}

// changeIdentity sets the endpoint, the issuer and the secrets. Files can change them only until the first server has them.
func (a *applier) changeIdentity(ctx context.Context, c fleet.Cluster, doc fleetfile.Cluster) (fleet.Cluster, error) {
	bundle, err := a.resolveRequired("secrets", doc.Secrets, string(c.Secrets))
	if err != nil {
		return c, err
	}

	var path, hint string
	if doc.Issuer != "" && doc.Issuer != cmp.Or(c.Issuer, c.Endpoint) {
		c.Issuer, path, hint = doc.Issuer, "issuer", "pods would lose their tokens; remove this line"
	}
	if strings.TrimSuffix(doc.Endpoint, "/") != strings.TrimSuffix(c.Endpoint, "/") {
		hint = fmt.Sprintf("use %s, or move the nodes first: %s", c.Endpoint, fleet.Command("cluster endpoint", c.Name, doc.Endpoint))
		c.Endpoint, c.Issuer, path = doc.Endpoint, cmp.Or(doc.Issuer, c.Issuer), "endpoint"
	}
	if !fleetfile.SameYAML(fleetfile.YAML(bundle), fleetfile.YAML(c.Secrets)) {
		c.Secrets, path, hint = []byte(bundle), "secrets", "its nodes use different secrets. If its CAs were rotated, export again with --seal"
		if err := machineconfig.CheckSecrets(c.Secrets, c.TalosVersion); err != nil {
			return c, fleetfile.AtField(path, err)
		}
	}
	if path == "" {
		return c, nil
	}

	reason, err := a.inUseReason(ctx, c)
	if reason != "" {
		err = fleetfile.AtField(path, fleet.Errorf(fleet.Refused, "the %s of cluster %s cannot be changed in a file: %s", path, c.Name, reason).WithHint("%s", hint))
	}
	return c, err
}
