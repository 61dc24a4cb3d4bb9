package rails

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// node is a server that has a cluster and a machine config in the application.
type node struct {
	server
	assignment machineConfig
	config     config
}

// role goes by the server's name alone, as in the application: cp-1 is a worker there.
func (n node) role() fleet.Role {
	if strings.Contains(n.Name, "control-plane") {
		return fleet.ControlPlane
	}
	return fleet.Worker
}

// uses reports whether the node's patches have a variable.
func (n node) uses(variable string) bool {
	own := n.config.PatchWorker
	if n.role() == fleet.ControlPlane {
		own = n.config.PatchControlPlane
	}
	return strings.Contains(n.config.Patch+own, "${"+variable+"}")
}

func (c *converter) findNodes() {
	rows := map[int64][]machineConfig{}
	for _, row := range c.db.MachineConfigs {
		rows[row.ServerID] = append(rows[row.ServerID], row)
	}
	for _, s := range c.db.Servers {
		own := rows[s.ID]
		switch {
		case len(own) == 0 && s.ClusterID == 0:
			continue
		case len(own) == 0:
			c.note("%s is left unassigned: it has no machine config, as after a reset, so it is not a node", s.title())
			continue
		case s.ClusterID == 0:
			c.note("%s is left unassigned: it has a machine config, but its cluster no longer exists", s.title())
			continue
		case len(own) > 1:
			c.note("%s has %d machine configs: the oldest is imported", s.title(), len(own))
		}

		n := node{server: s, assignment: own[0]}
		if i := slices.IndexFunc(c.db.Configs, func(row config) bool { return row.ID == n.assignment.ConfigID }); i >= 0 {
			n.config = c.db.Configs[i]
		}
		c.nodes = append(c.nodes, n)
	}
}

// isNewNode reports whether the import assigns a server. It leaves alone what a person has done with the server here.
func (c *converter) isNewNode(n node) bool {
	here := c.have.servers[n.key()]
	return c.clusters[n.ClusterID] != "" && c.accounts[n.APIKeyID] != "" && !here.Assignment.Assigned() && !here.WasNode()
}

func (c *converter) convertServers() {
	users := map[string]int{} // of each private address in each cluster
	for _, n := range c.nodes {
		users[fmt.Sprint(n.ClusterID, " ", n.assignment.PrivateIP)]++
	}

	for _, n := range c.nodes {
		here := c.have.servers[n.key()]
		switch cluster := c.have.Clusters[here.Assignment.ClusterID].Name; {
		case c.isNewNode(n):
			c.convertServer(n, users[fmt.Sprint(n.ClusterID, " ", n.assignment.PrivateIP)] > 1)
		case c.clusters[n.ClusterID] == "":
			c.noteMissing("%s is left unassigned: its cluster is not imported", n.title())
		case c.accounts[n.APIKeyID] == "":
			c.noteMissing("%s is not imported: there are no credentials for its account", n.title())
		case cluster == "":
			c.note("%s is left unassigned: it was detached from a cluster in this manager", n.title())
		case cluster != c.clusters[n.ClusterID]:
			c.note("%s stays in its current cluster %s", n.title(), cluster)
		case here.Assignment.Draft:
			c.note("%s is still a draft, and its node is not adopted", n.title())
		}
	}
}

func (c *converter) convertServer(n node, sharesAddress bool) {
	doc := fleetfile.Server{
		Header:  rowHeader(fmt.Sprintf("%s/%d", c.accounts[n.APIKeyID], n.ID), "servers", n.ID),
		Cluster: c.clusters[n.ClusterID], Role: string(n.role()), Config: c.configs[n.config.ID], Schematic: c.schematics[n.SchematicID],
		InstallDisk: fleet.TalosWWID(n.InstallDisk), EphemeralDisk: n.assignment.EphemeralDisk,
	}
	c.titles[doc.Source.File] = n.title()

	// The application always stores both, but only a patch gives them to the node.
	if n.uses("hostname") {
		doc.Hostname = n.assignment.Hostname
	}
	if n.uses("private_ip") || !sharesAddress {
		doc.PrivateIP = n.assignment.PrivateIP
	} else {
		c.note("%s gets no private address: another server has %s, and its own patches do not use it", n.title(), n.assignment.PrivateIP)
	}

	if wwid, ok := strings.CutPrefix(doc.EphemeralDisk, "wwid:"); ok {
		switch doc.EphemeralDisk = "wwid:" + fleet.TalosWWID(wwid); {
		case fleet.TalosWWID(wwid) == doc.InstallDisk:
			doc.EphemeralDisk = ""
			c.note("%s gets no EPHEMERAL disk: it specifies the install disk, which is the default", n.title())
		case fleet.TalosWWID(wwid) != wwid:
			c.note("%s: its EPHEMERAL disk is now %s, because Talos found none with %s", n.title(), doc.EphemeralDisk, wwid)
		}
	}
	c.Servers = append(c.Servers, doc)
}
