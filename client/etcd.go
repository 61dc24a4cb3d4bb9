package client

import (
	"context"
	"net/http"
	"time"
)

// Etcd is the status of a cluster's etcd members at one moment.
type Etcd struct {
	At       time.Time `json:"at"`
	Problems []string  `json:"problems,omitempty" doc:"problems with their remedies, most urgent first; absent: none"`
	Notes    []string  `json:"notes,omitempty" doc:"notes about healthy members that are joining or catching up"`
	EtcdHealth
}

// EtcdMemberRef names a member of etcd.
type EtcdMemberRef struct {
	Member string `json:"member,omitempty" doc:"hostname, server or member ID"`
}

// Etcd queries the status of every etcd member of a cluster. It takes a few seconds at most.
func (c *Client) Etcd(ctx context.Context, cluster string) (Etcd, error) {
	return call[Etcd](ctx, c, http.MethodGet, apiPath("/clusters/%s/etcd", cluster), nil, nil)
}

// ForfeitEtcdLeadership makes member give up the etcd leadership. An empty member means the current leader.
func (c *Client) ForfeitEtcdLeadership(ctx context.Context, cluster, member string) (Etcd, error) {
	return call[Etcd](ctx, c, http.MethodPost, apiPath("/clusters/%s/etcd/forfeit", cluster), nil, EtcdMemberRef{member})
}

// DisarmEtcdAlarms clears the alarms of all members. An alarm returns if its cause persists.
func (c *Client) DisarmEtcdAlarms(ctx context.Context, cluster string) (Etcd, error) {
	return call[Etcd](ctx, c, http.MethodPost, apiPath("/clusters/%s/etcd/disarm", cluster), nil, nil)
}

// RemoveEtcdMember removes a dead member from etcd. It fails if the member is alive or the quorum needs it.
func (c *Client) RemoveEtcdMember(ctx context.Context, cluster, member string) (Etcd, error) {
	return call[Etcd](ctx, c, http.MethodPost, apiPath("/clusters/%s/etcd/remove", cluster), nil, EtcdMemberRef{member})
}
