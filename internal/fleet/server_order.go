package fleet

import "time"

// OrderState is the state of an order.
type OrderState string

// The states of an order. Each is stored before the call that it announces, so a server that may exist always has an open order.
//
//	wanted ──▶ sent ──▶ created ──▶ joined ──▶ leaving ──▶ deleting ──▶ gone
//	   ▲         │refused
//	   └─────────┴──▶ dropped
const (
	OrderWanted   OrderState = "wanted"   // no server exists
	OrderSent     OrderState = "sent"     // the provider was asked, and a server may exist
	OrderCreated  OrderState = "created"  // ProviderID is known
	OrderJoined   OrderState = "joined"   // its node was Ready
	OrderLeaving  OrderState = "leaving"  // it is to be deleted, and its group no longer counts it
	OrderDeleting OrderState = "deleting" // the provider was asked, and the server may be gone
	OrderGone     OrderState = "gone"     // the provider says that it has no such server
	OrderDropped  OrderState = "dropped"  // given up while no server existed
)

// IsOpen reports whether the order has a server, or may still get one.
func (s OrderState) IsOpen() bool { return s != OrderGone && s != OrderDropped }

// IsUnfinished reports whether the order still has to become a node.
func (s OrderState) IsUnfinished() bool {
	return s == OrderWanted || s == OrderSent || s == OrderCreated
}

// PendingEndpoint is the endpoint of a new cluster until its first control plane is created. No server gets a config with it.
const PendingEndpoint = "https://pending.invalid:6443"

// Order is one Cloud server that the manager creates, from the wish to its deletion. The manager deletes no server without one.
type Order struct {
	ID        string // also a label of the server
	ClusterID string // the cluster that it was ordered for, which may be gone
	AccountID string
	GroupID   string // "" if it belongs to no group
	Actor     string
	CreatedAt time.Time
	OrderSpec

	State      OrderState
	Name       string // unique in the project. It stays through all tries, so that no order can make two servers
	ProviderID string
	ServerID   string // of its record, which may be gone
	OrderProgress
}

// OrderSpec is what a person has agreed to.
type OrderSpec struct {
	Role      Role     `json:"role"`
	Type      string   `json:"type"`
	Locations []string `json:"locations"` // in the order in which they are tried
	Agreed    Price    `json:"agreed"`    // the most that the server may cost a month
}

// OrderProgress is what has happened to an order.
type OrderProgress struct {
	Location        string         `json:"location,omitempty"`       // of the last try, and then of the server
	SentAt          time.Time      `json:"sentAt,omitzero"`          // of the last try whose outcome is not known
	ServerCreatedAt time.Time      `json:"serverCreatedAt,omitzero"` // by the provider's clock; with ID and labels it identifies the server
	Refusals        []OrderRefusal `json:"refusals,omitempty"`
	Problem         string         `json:"problem,omitempty"`   // why it has stopped, or ""
	Failures        int            `json:"failures,omitempty"`  // errors in a row that may pass
	RetryAt         time.Time      `json:"retryAt,omitzero"`    // not before this; if zero, a stopped order waits for a person
	Cancelled       bool           `json:"cancelled,omitempty"` // nothing more is ordered or installed for it
	InstallID       string         `json:"install,omitempty"`   // the operation that installs its server
	StoppedAt       time.Time      `json:"stoppedAt,omitzero"`
	ClosedAt        time.Time      `json:"closedAt,omitzero"`
}

// OrderRefusal is a provider's answer to an order for which it made no server.
type OrderRefusal struct {
	At       time.Time `json:"at"`
	Location string    `json:"location"`
	Reason   string    `json:"reason"`
}
