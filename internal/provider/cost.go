package provider

// RescueCost is the number of calls to one group of endpoints that booting one server into the rescue system takes, if nothing
// fails: to arm it, to order the restart, and to reach it.
type RescueCost struct {
	Group               string
	Limit               Limit
	Arm, Restart, Reach int
	Scarce              bool // this group limits the installs per hour
}

// CostEstimator is implemented by drivers whose calls are rate limited. Other drivers cost nothing.
type CostEstimator interface {
	RescueCosts() []RescueCost
}
