package hcloud

import "github.com/talos-manager/talos-manager/internal/remote/provider"

// CallGroups implements provider.CallGroupLister. A project has one limit for all calls.
func (d *Driver) CallGroups() []provider.CallGroup {
	return []provider.CallGroup{{Group: budgetGroup, Description: "All project requests", Limit: budgetLimit(), ReadsPower: true}}
}
