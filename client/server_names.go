package client

import (
	"context"
	"net/http"
)

// ServerNames is the request for ResolveServers.
type ServerNames struct {
	Names   []string `json:"names" maxItems:"10000" doc:"names of servers or nodes, addresses, ids or short ids"`
	Cluster string   `json:"cluster,omitempty" doc:"search only this cluster: name or id"`
}

// ResolvedName is a name with the servers that it means.
type ResolvedName struct {
	Name    string      `json:"name" doc:"as requested"`
	Servers []Candidate `json:"servers" nullable:"false" doc:"none if the name is unknown, several if it is ambiguous"`
}

// Candidate is a server that a name means, with the facts that tell it from others.
type Candidate struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Node    string `json:"node,omitempty" doc:"name of its node; absent: unassigned"`
	Cluster string `json:"cluster,omitempty" doc:"name of its cluster"`
	Address string `json:"address,omitempty"`
	State   string `json:"state" doc:"state of the server, or missing if its account no longer lists it"`
}

// ResolveServers returns the servers that each name means, in the order of the names. It changes nothing.
func (c *Client) ResolveServers(ctx context.Context, names ServerNames) (List[ResolvedName], error) {
	return call[List[ResolvedName]](ctx, c, http.MethodPost, apiPath("/servers/resolve"), nil, names)
}

// Arg returns the word for the record in commands and routes: its name, or its ID if the name would not do.
func (r Ref) Arg() string {
	if r.UseID || r.Name == "" {
		return r.ID
	}
	return r.Name
}

// Arg is like Ref.Arg.
func (s Server) Arg() string { return Ref{ID: s.ID, Name: s.Name, UseID: s.UseID}.Arg() }

// NodeName returns the name of the server's node if it differs from the server's, or else "".
func (s Server) NodeName() string {
	if s.Assignment == nil || s.Assignment.Hostname == s.Name {
		return ""
	}
	return s.Assignment.Hostname
}
