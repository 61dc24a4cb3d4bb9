package hetzner

// robotRoute is an endpoint and its rate limit group.
type robotRoute struct {
	method, path, group string
	handle              func(*robotCall) response
}

func (r *Robot) allRoutes() []robotRoute {
	return []robotRoute{
		{"GET", "/", "GET /", r.getRoot},
		{"GET", "/server", "GET /server", r.listServers},
		{"GET", "/server/{n}", "GET /server", r.withServer(r.getServer)},
		{"POST", "/server/{n}", "POST /server", r.withServer(r.renameServer)},
		{"GET", "/server/{n}/cancellation", "GET /server", r.withServer(r.getCancellation)},

		{"GET", "/boot/{n}", "/boot", r.withServer(r.getBoot)},
		{"GET", "/boot/{n}/rescue", "/boot", r.withServer(r.getRescue)},
		{"POST", "/boot/{n}/rescue", "/boot", r.withServer(r.activateRescue)},
		{"DELETE", "/boot/{n}/rescue", "/boot", r.withServer(r.deactivateRescue)},
		{"GET", "/boot/{n}/rescue/last", "/boot", r.withServer(r.getLastRescue)},
		{"GET", "/boot/{n}/linux", "/boot", r.withServer(r.getLinux)},

		{"GET", "/reset", "GET /reset", r.listResets},
		{"GET", "/reset/{n}", "GET /reset", r.withServer(r.getReset)},
		{"POST", "/reset/{n}", "POST /reset", r.withServer(r.resetServer)},
		{"GET", "/wol/{n}", "GET /wol", r.withServer(r.getWakeOnLAN)},
		{"POST", "/wol/{n}", "POST /wol", r.withServer(r.wakeOnLAN)},

		{"GET", "/key", "GET /key", r.listKeys},
		{"POST", "/key", "POST /key", r.addKey},
		{"GET", "/key/{fp}", "GET /key", r.withKey(r.getKey)},
		{"POST", "/key/{fp}", "POST /key", r.withKey(r.renameKey)},
		{"DELETE", "/key/{fp}", "DELETE /key", r.withKey(r.deleteKey)},

		{"GET", "/vswitch", "GET /vswitch", r.listVSwitches},
		{"POST", "/vswitch", "POST /vswitch", r.addVSwitch},
		{"GET", "/vswitch/{id}", "GET /vswitch", r.withVSwitch(r.getVSwitch)},
		{"POST", "/vswitch/{id}", "POST /vswitch", r.withVSwitch(r.changeVSwitch)},
		{"DELETE", "/vswitch/{id}", "DELETE /vswitch", r.withVSwitch(r.cancelVSwitch)},
		{"POST", "/vswitch/{id}/server", "POST /vswitch", r.withVSwitch(r.addMembers)},
		{"DELETE", "/vswitch/{id}/server", "DELETE /vswitch", r.withVSwitch(r.removeMembers)},

		{"GET", "/ip", "/ip", r.listIPs},
		{"GET", "/ip/{ip}", "/ip", r.getIP},
		{"GET", "/subnet", "/subnet", r.listSubnets},
		{"GET", "/subnet/{net}", "/subnet", r.getSubnet},
		{"GET", "/rdns", "/rdns", r.listRDNS},
		{"GET", "/rdns/{ip}", "/rdns", r.withOwnAddress(r.getRDNS)},
		{"PUT", "/rdns/{ip}", "/rdns", r.withOwnAddress(r.createRDNS)},
		{"POST", "/rdns/{ip}", "/rdns", r.withOwnAddress(r.setRDNS)},
		{"DELETE", "/rdns/{ip}", "/rdns", r.withOwnAddress(r.deleteRDNS)},

		{"GET", "/firewall/template", "/firewall", r.emptyListHandler("/firewall/template")},
		{"GET", "/firewall/{n}", "/firewall", r.withServer(r.getFirewall)},
		{"POST", "/firewall/{n}", "/firewall", r.withServer(r.setFirewall)},
		{"DELETE", "/firewall/{n}", "/firewall", r.withServer(r.clearFirewall)},

		{"GET", "/failover", "GET /failover", r.emptyListHandler("/failover")},
		{"GET", "/failover/{ip}", "GET /failover", r.failoverNotFound},
		{"POST", "/failover/{ip}", "POST /failover", r.failoverNotFound},
		{"DELETE", "/failover/{ip}", "DELETE /failover", r.failoverNotFound},
		{"POST", "/traffic", "/traffic", r.queryTraffic},

		{"GET", "/order/server/product", "/order", r.orderingDisabled},
		{"GET", "/order/server/product/{id}", "/order", r.orderingDisabled},
		{"GET", "/order/server_market/product", "/order", r.orderingDisabled},
		{"GET", "/order/server_market/product/{id}", "/order", r.orderingDisabled},
		{"GET", "/order/server/transaction", "/order", r.orderingDisabled},
		{"GET", "/order/server/transaction/{id}", "/order", r.orderingDisabled},
		{"POST", "/order/server/transaction", "/order", r.orderingDisabled},
		{"GET", "/order/server_market/transaction", "/order", r.orderingDisabled},
		{"GET", "/order/server_market/transaction/{id}", "/order", r.orderingDisabled},
		{"POST", "/order/server_market/transaction", "/order", r.orderingDisabled},
	}
}
