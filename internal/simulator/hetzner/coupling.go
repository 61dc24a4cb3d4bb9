package hetzner

import (
	"net/netip"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// coupling returns the vSwitch of a network and its subnet, or zero values.
func (n *network) coupling() (vswitchID int64, subnet netip.Prefix) {
	for _, s := range n.Subnets {
		if s.VSwitchID != nil {
			return *s.VSwitchID, netip.MustParsePrefix(s.IPRange)
		}
	}
	return 0, subnet
}

// couplingProblem returns why the network cannot get a vSwitch subnet, or "".
func (n *network) couplingProblem(s schema.NetworkSubnet) string {
	switch coupled, _ := n.coupling(); {
	case s.Type != "vswitch":
	case s.VSwitchID == 0:
		return "is required"
	case s.NetworkZone != "eu-central":
		return "is not available in this network zone"
	case coupled != 0:
		return "the network already has a vSwitch"
	}
	return ""
}

// plugVSwitches tells the account's machines which VLANs reach them.
func (a *account) plugVSwitches() {
	for machine, s := range a.servers {
		byVLAN := map[uint16]int64{}
		for _, v := range a.vswitchesOf(s) {
			if m := v.findMember(s); !m.leaving && !m.failed {
				byVLAN[uint16(v.vlan)] = v.id
			}
		}
		machine.SetVSwitches(byVLAN)
	}
}

// AddVSwitch creates a vSwitch, as its owner would in Robot.
func (r *Robot) AddVSwitch(user, name string, vlan int) (id int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.accounts[user]
	id = a.nextID
	a.nextID++
	a.vswitches = append(a.vswitches, &vswitch{id: id, name: name, vlan: vlan})
	return id
}
