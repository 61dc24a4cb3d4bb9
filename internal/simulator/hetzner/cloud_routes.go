package hetzner

import "slices"

// cloudRoute is an endpoint under /v1.
type cloudRoute struct {
	method, path string
	handle       func(*cloudCall) response
}

// allRoutes returns the API's routes. Routes with literal segments precede routes with variables.
func (cl *Cloud) allRoutes() []cloudRoute {
	routes := slices.Concat(cl.serverRoutes(), cl.firewallRoutes(), cl.attachmentRoutes(), cl.balancerRoutes())
	for _, kind := range cl.resourceKinds() {
		routes = append(routes, []cloudRoute{
			{"GET", "/" + kind.plural, cl.listResourcesHandler(kind)},
			{"POST", "/" + kind.plural, cl.createResourceHandler(kind)},
			{"GET", "/" + kind.plural + "/{id}", cl.getResourceHandler(kind)},
			{"PUT", "/" + kind.plural + "/{id}", cl.updateResourceHandler(kind)},
			{"DELETE", "/" + kind.plural + "/{id}", cl.deleteResourceHandler(kind)},
		}...)
		for name, handle := range cl.resourceActions(kind) {
			path := "/" + kind.plural + "/{id}/actions/" + name
			routes = append(routes, cloudRoute{"POST", path, cl.withResource(kind, handle)})
		}
	}

	for plural, items := range map[string]func() []listItem{
		"locations": cl.locationItems, "server_types": cl.typeItems, "isos": cl.isoItems,
	} {
		routes = append(routes,
			cloudRoute{"GET", "/" + plural, listHandler(plural, items)},
			cloudRoute{"GET", "/" + plural + "/{id}", getHandler(plural[:len(plural)-1], items)})
	}

	return append(routes,
		cloudRoute{"POST", "/networks/{id}/actions/add_subnet", cl.addSubnet},
		cloudRoute{"GET", "/networks/{id}/actions", cl.listNetworkActions},
		cloudRoute{"GET", "/actions", cl.listActions},
		cloudRoute{"GET", "/actions/{id}", cl.getAction},
		cloudRoute{"GET", "/pricing", cl.getPricing},
		cloudRoute{"GET", "/datacenters", handleRemovedEndpoint},
		cloudRoute{"GET", "/datacenters/{id}", handleRemovedEndpoint},
	)
}

func (cl *Cloud) serverRoutes() []cloudRoute {
	const act = "/servers/{id}/actions/"
	return []cloudRoute{
		{"GET", "/servers", cl.listServers},
		{"POST", "/servers", cl.createServer},
		{"GET", "/servers/actions", cl.listActionsByType("server")},
		{"GET", "/servers/{id}", cl.withServer(cl.getServer)},
		{"PUT", "/servers/{id}", cl.withServer(cl.updateServer)},
		{"DELETE", "/servers/{id}", cl.withServer(cl.deleteServer)},
		{"GET", "/servers/{id}/actions", cl.withServer(cl.listServerActions)},
		{"GET", act + "{action}", cl.getAction},
		{"POST", act + "poweron", cl.powerOnHandler()},
		{"POST", act + "poweroff", cl.powerOffHandler()},
		{"POST", act + "reset", cl.resetHandler()},
		{"POST", act + "reboot", cl.rebootHandler()},
		{"POST", act + "shutdown", cl.shutdownHandler()},
		{"POST", act + "enable_rescue", cl.withUnlockedServer(cl.enableRescue)},
		{"POST", act + "disable_rescue", cl.disableRescueHandler()},
		{"POST", act + "reset_password", cl.withUnlockedServer(cl.resetPassword)},
		{"POST", act + "request_console", cl.withUnlockedServer(cl.requestConsole)},
		{"POST", act + "change_protection", cl.withUnlockedServer(cl.changeProtection)},
		{"POST", act + "rebuild", cl.withUnlockedServer(cl.rebuildServer)},
		{"POST", act + "attach_iso", cl.withUnlockedServer(cl.attachISO)},
		{"POST", act + "detach_iso", cl.withUnlockedServer(cl.detachISO)},
		{"POST", act + "attach_to_network", cl.withUnlockedServer(cl.attachToNetwork)},
		{"POST", act + "detach_from_network", cl.withUnlockedServer(cl.detachFromNetwork)},
	}
}
