package provider

// RescueCost counts the calls to one group of endpoints that are needed to boot a server into the rescue system, if nothing
// fails: to arm it, to order the restart, and to connect to it.
type RescueCost struct {
	Group                                string
	Limit                                Limit
	ArmCalls, RestartCalls, ConnectCalls int
	Bottleneck                           bool // this group limits the installs per hour
}

// CostEstimator is implemented by drivers whose calls are rate limited. Other drivers cost nothing.
type CostEstimator interface {
	RescueCosts() []RescueCost
}
