package provider

// CallGroup is a group of endpoints that share a rate limit.
type CallGroup struct {
	Group       string // as in Budget: "robot POST /reset"
	Description string // what these calls do, for display
	Limit       Limit
	ReadsPower  bool // power states are read through this group
}

// CallGroupLister is implemented by drivers that count their calls.
type CallGroupLister interface {
	// CallGroups lists the driver's groups, scarcest first.
	CallGroups() []CallGroup
}
