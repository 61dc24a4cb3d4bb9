package hcloud

import "github.com/talos-manager/talos-manager/internal/provider"

// Meters implements provider.Meter: a project has one counter for everything.
func (d *Driver) CallGroups() []provider.CallGroup {
	return []provider.CallGroup{{Group: budgetGroup, Description: "All calls of the project", Limit: budgetLimit(), ReadsPower: true}}
}
