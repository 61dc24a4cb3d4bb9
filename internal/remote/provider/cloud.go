package provider

import (
	"context"

	"golang.org/x/crypto/ssh"
)

// Labels of the servers that the manager creates.
const (
	OrderLabel   = "talos-manager-order" // the ID of the order
	ManagerLabel = "talos-manager-by"    // the ID of the manager
)

// CloudDriver is implemented by drivers whose provider creates and deletes servers. It repeats neither call by itself.
type CloudDriver interface {
	Driver
	// Catalog reads today's types and prices.
	Catalog(ctx context.Context) (Catalog, error)
	// CreateServer orders a server that is switched off, and does not wait for it. Only after an error that is a *NotCreatedError
	// is it certain that this call made no server.
	CreateServer(ctx context.Context, s NewServer) (Server, error)
	// ServerNamed returns the project's server of that name, or a NotFound error. A new server may be missing for some seconds.
	ServerNamed(ctx context.Context, name string) (Server, error)
	// ServersLabeled returns all servers whose label has the value, or an error. A new server may be missing for some seconds.
	ServersLabeled(ctx context.Context, label, value string) ([]Server, error)
	// Creation returns nil once a server is created, Conflict until then, and Refused if its creation has failed.
	Creation(ctx context.Context, id string) error
	// DeleteServer orders a deletion. It returns nil if there is no such server, and Refused if the server is protected.
	DeleteServer(ctx context.Context, id string) error
	// SetManager changes a server's ManagerLabel, and keeps its other labels.
	SetManager(ctx context.Context, id, manager string) error
	// Revision returns the number that SetRevision stored for an account, or 0.
	Revision(ctx context.Context, accountID string) (int64, error)
	// SetRevision stores a number as a label of the manager's SSH key, which is free and outlives all servers.
	SetRevision(ctx context.Context, accountID string, key ssh.PublicKey, revision int64) error
}

// NewServer describes a server to create.
type NewServer struct {
	Name, Type, Location string
	Order, Manager       string        // the values of OrderLabel and ManagerLabel
	Key                  ssh.PublicKey // without one, the provider mails a root password to the owner
	NetworkID            string        // the private network that it joins, or ""
	// SpreadGroup names the servers that should not share a host, or is "". The driver creates the placement groups for it.
	SpreadGroup string
}

// NotCreatedReason says why a provider has made no server.
type NotCreatedReason string

const (
	SoldOut      NotCreatedReason = "sold out" // for now, in this location
	NotSoldThere NotCreatedReason = "not sold there"
	LimitReached NotCreatedReason = "limit reached"
	NameTaken    NotCreatedReason = "name taken" // perhaps by an earlier try of the same order
	Rejected     NotCreatedReason = "rejected"   // for any other cause, such as the input, the token or the rate of calls
)

// NotCreatedError is a provider's certain refusal to create a server.
type NotCreatedError struct {
	Reason NotCreatedReason
	Err    error // a *fleet.Error
}

func (e *NotCreatedError) Error() string { return e.Err.Error() }
func (e *NotCreatedError) Unwrap() error { return e.Err }
