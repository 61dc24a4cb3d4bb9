package takeover

import (
	"cmp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
)

// baseInput returns the input for a control plane's machine config without a server or patches.
func baseInput(c *fleet.Cluster) machineconfig.Input {
	return machineconfig.Input{
		Server: "a control plane", ClusterName: c.Name, Endpoint: strings.TrimSuffix(c.Endpoint, "/"), Issuer: c.Issuer, Secrets: c.Secrets,
		TalosVersion: c.TalosVersion, Form: c.ConfigFormVersion(), KubernetesVersion: c.KubernetesVersion, Role: fleet.ControlPlane, InstallImage: machineconfig.InstallImage(c.TalosVersion),
	}
}

// detectConfigForm sets c.ConfigForm to the form in which a control plane's machine config is written.
func detectConfigForm(c *fleet.Cluster, config []byte) error {
	c.ConfigForm = ""
	form, err := extract.DetectForm(config, baseInput(c))
	if err == nil && fleet.IsNewerMinor(c.TalosVersion, form) {
		c.ConfigForm = form
	}
	return err
}

// detectNodeConfigForms returns the form of each node's machine config. Forms can differ, because nodes are often added with a newer
// talosctl than the cluster was created with.
func detectNodeConfigForms(c *fleet.Cluster, nodes []RunningNode) ([]string, error) {
	formByKey, forms := map[string]string{}, make([]string, len(nodes))
	for i, n := range nodes {
		in := baseInput(c)
		in.Role, in.TalosVersion = n.Server.Assignment.Role, cmp.Or(n.Server.TalosVersion, c.TalosVersion)
		in.Variables = machineconfig.Variables{"hostname": n.Server.Hostname()}
		shape, err := extract.StructureKey(n.Config)
		if err != nil {
			return nil, err
		}

		key := string(in.Role) + " " + in.TalosVersion + " " + shape
		if formByKey[key] == "" {
			if formByKey[key], err = extract.DetectForm(n.Config, in); err != nil {
				return nil, err
			}
		}
		forms[i] = formByKey[key]
	}
	return forms, nil
}

// lowerConfigForm gives a cluster the oldest form of any node, because forms only move forward. It returns the forms of the nodes.
func lowerConfigForm(c *fleet.Cluster, nodes []RunningNode) ([]string, error) {
	for {
		forms, err := detectNodeConfigForms(c, nodes)
		if err != nil {
			return nil, err
		}
		earliest := c.ConfigFormVersion()
		for _, form := range forms {
			if fleet.IsNewerMinor(earliest, form) {
				earliest = form
			}
		}
		if earliest == c.ConfigFormVersion() {
			return forms, nil
		}
		c.ConfigForm = earliest
	}
}

// detectConfigForms sets the form of the cluster, and records newer forms on their servers.
func (ad *adoption) detectConfigForms() error {
	nodes := make([]RunningNode, len(ad.nodes))
	for i, n := range ad.nodes {
		nodes[i] = RunningNode{Server: ad.Servers[i], Config: n.Config}
	}
	forms, err := lowerConfigForm(&ad.Cluster, nodes)
	for i, form := range forms {
		ad.Servers[i].ConfigForm = ""
		if fleet.IsNewerMinor(form, ad.Cluster.ConfigFormVersion()) {
			ad.Servers[i].ConfigForm = form
		}
	}
	return err
}
