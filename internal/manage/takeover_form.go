package manage

import (
	"cmp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/takeover"
)

// plainInput is what the machine config of a control plane is made of while there is neither a server nor a patch.
func plainInput(c *fleet.Cluster) machineconfig.Input {
	return machineconfig.Input{
		Server: "a control plane", ClusterName: c.Name, Endpoint: strings.TrimSuffix(c.Endpoint, "/"), Issuer: c.Issuer, Secrets: c.Secrets,
		TalosVersion: c.TalosVersion, Form: c.ConfigFormVersion(), KubernetesVersion: c.KubernetesVersion, Role: fleet.ControlPlane, InstallImage: machineconfig.InstallImage(c.TalosVersion),
	}
}

// inFormOf has a cluster keep the form that the machine config of one of its control planes is written in.
func inFormOf(c *fleet.Cluster, config []byte) error {
	c.ConfigForm = ""
	form, err := takeover.DetectForm(config, plainInput(c))
	if err == nil && machineconfig.IsNewerMinor(c.TalosVersion, form) {
		c.ConfigForm = form
	}
	return err
}

// formsOf finds the form that the machine config of each node is written in. Who adds a node to a cluster often makes its config with a newer
// talosctl than the others were made with.
func formsOf(c *fleet.Cluster, nodes []RunningNode) ([]string, error) {
	known, forms := map[string]string{}, make([]string, len(nodes))
	for i, n := range nodes {
		in := plainInput(c)
		in.Role, in.TalosVersion = n.Server.Assignment.Role, cmp.Or(n.Server.TalosVersion, c.TalosVersion)
		in.Variables = machineconfig.Variables{"hostname": n.Server.Hostname()}
		shape, err := takeover.StructureKey(n.Config)
		if err != nil {
			return nil, err
		}

		alike := string(in.Role) + " " + in.TalosVersion + " " + shape
		if known[alike] == "" {
			if known[alike], err = takeover.DetectForm(n.Config, in); err != nil {
				return nil, err
			}
		}
		forms[i] = known[alike]
	}
	return forms, nil
}

// readForms gives the cluster the earliest form that a node has, because forms only move on, and notes later ones with their servers.
func (w *whole) readForms() error {
	nodes := make([]RunningNode, len(w.nodes))
	for i, n := range w.nodes {
		nodes[i] = RunningNode{Server: w.Servers[i], Config: n.Config}
	}
	for {
		forms, err := formsOf(&w.Cluster, nodes)
		if err != nil {
			return err
		}
		earliest := w.Cluster.ConfigFormVersion()
		for i, form := range forms {
			w.Servers[i].ConfigForm = ""
			if machineconfig.IsNewerMinor(form, w.Cluster.ConfigFormVersion()) {
				w.Servers[i].ConfigForm = form
			}
			if machineconfig.IsNewerMinor(earliest, form) {
				earliest = form
			}
		}
		if earliest == w.Cluster.ConfigFormVersion() {
			return nil
		}
		w.Cluster.ConfigForm = earliest
	}
}
