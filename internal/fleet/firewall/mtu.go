package firewall

import (
	"cmp"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The largest packets on Hetzner's networks, and what tunnels take off them, in bytes.
const (
	PublicMTU       = 1500
	CloudNetworkMTU = 1450
	VSwitchMTU      = 1400

	WireGuardOverhead = 80
	VXLANOverhead     = 50
)

// Endpoint is what the size of a node's packets depends on. An MTU is 0 if it is unknown, or if the node has no such link.
type Endpoint struct {
	Provider                     fleet.Provider
	Public, Private, KubeSpanMTU int  // the MTUs of its links
	HasPrivate                   bool // it has an address in the private network
	TunnelIsPrivate              bool // its KubeSpan tunnels end there
}

// Path is the way between two nodes.
type Path struct {
	Via      string // "KubeSpan over vSwitch"
	Private  bool   // packets travel in the private network
	Tunneled bool
	MTU      int // the largest packet that passes; 0 if unknown
	// LinkLimit and TunnelLimit are the MTUs to set, if a node's link or its KubeSpan has a larger one than passes. Else they are 0.
	LinkLimit, TunnelLimit int
}

// PathBetween derives the largest packet between two nodes. They use the private network if both are in it.
func PathBetween(a, b Endpoint) Path {
	p := Path{Via: "public", Private: a.HasPrivate && b.HasPrivate, Tunneled: a.KubeSpanMTU > 0 && b.KubeSpanMTU > 0}
	if p.Tunneled {
		p.Private = p.Private && (a.TunnelIsPrivate || b.TunnelIsPrivate)
	}
	if p.Private {
		p.Via = privateNetworkName(a.Provider, b.Provider)
	}

	// A Cloud server may keep 1450 beside a vSwitch: TCP uses the smaller of both links.
	for _, e := range []Endpoint{a, b} {
		link, limit := e.linkAndLimit(p.Private)
		if p.MTU = minKnown(p.MTU, minKnown(link, limit)); limit > 0 && link > limit {
			p.LinkLimit = minKnown(p.LinkLimit, limit)
		}
	}
	if p.Tunneled {
		if p.Via = "KubeSpan over " + p.Via; p.MTU > 0 {
			if p.MTU -= WireGuardOverhead; max(a.KubeSpanMTU, b.KubeSpanMTU) > p.MTU {
				p.TunnelLimit = p.MTU
			}
		}
		p.MTU = minKnown(p.MTU, min(a.KubeSpanMTU, b.KubeSpanMTU))
	}
	return p
}

// linkAndLimit returns the link's MTU and the network's MTU.
func (e Endpoint) linkAndLimit(private bool) (link, limit int) {
	if private {
		return e.Private, map[fleet.Provider]int{fleet.HetznerCloud: CloudNetworkMTU, fleet.HetznerRobot: VSwitchMTU}[e.Provider]
	}
	if e.Provider == fleet.Manual {
		return e.Public, 0
	}
	return e.Public, PublicMTU
}

func privateNetworkName(a, b fleet.Provider) string {
	switch {
	case a == fleet.HetznerRobot || b == fleet.HetznerRobot:
		return "vSwitch"
	case a == fleet.HetznerCloud || b == fleet.HetznerCloud:
		return "Cloud network"
	}
	return "private"
}

func minKnown(a, b int) int { return min(cmp.Or(a, b), cmp.Or(b, a)) }
