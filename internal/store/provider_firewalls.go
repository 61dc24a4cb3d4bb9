package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// ProviderFirewall records what the manager has done to a server's firewall at its provider.
type ProviderFirewall struct {
	ServerID  string
	ClusterID string // whose rules it has; the cluster may be gone
	Revision  int64  // 0 until it is stored
	// Original is what the server had before the first change, and gets back.
	Original provider.Firewall
	// Hash is the hash of the cluster's rules that are in effect. It is "" if there are none yet, or if somebody has changed them.
	Hash      string
	Change    *FirewallChange // nil unless one is unfinished
	Others    []string        // see provider.FirewallState
	CheckedAt time.Time       // when the provider was last asked
}

// FirewallChange is stored before new rules are sent, so that any replica can send the old ones again.
type FirewallChange struct {
	Old        provider.Firewall `json:"old"`
	New        provider.Firewall `json:"new"`
	Answered   bool              `json:"answered,omitempty"` // the server took a connection before, and so must afterwards
	Busy       bool              `json:"busy,omitempty"`     // an operation may restart it meanwhile
	BegunAt    time.Time         `json:"begunAt"`
	InEffectAt time.Time         `json:"inEffectAt,omitzero"`
	TakenBack  bool              `json:"takenBack,omitempty"` // the server is getting Old again
}

func providerFirewallColumns(f *ProviderFirewall) columns {
	return columns{
		{"server_id", &f.ServerID},
		{"cluster_id", &f.ClusterID},
		{"revision", &f.Revision},
		{"original", jsonAdapter{&f.Original}},
		{"hash", &f.Hash},
		{"unfinished", jsonAdapter{&f.Change}},
		{"other_firewalls", jsonAdapter{&f.Others}},
		{"checked_at", timeAdapter{&f.CheckedAt}},
	}
}

// ProviderFirewalls lists the records of a cluster and of the servers that are assigned to it now, or all for "". The one that was
// checked longest ago is first.
func (s *Store) ProviderFirewalls(ctx context.Context, clusterID string) ([]ProviderFirewall, error) {
	all, err := selectAll(ctx, s.reader, providerFirewallColumns, `provider_firewalls
		WHERE $1 = '' OR cluster_id = $1 OR server_id IN (SELECT id FROM servers WHERE cluster_id = $1) ORDER BY checked_at, server_id`, clusterID)
	return all, s.wrapError("list the firewalls at providers", err)
}

// ProviderFirewall returns the record of a server. Its Revision is 0 if there is none.
func (s *Store) ProviderFirewall(ctx context.Context, serverID string) (ProviderFirewall, error) {
	all, err := selectAll(ctx, s.reader, providerFirewallColumns, `provider_firewalls WHERE server_id = $1`, serverID)
	if err != nil || len(all) == 0 {
		return ProviderFirewall{}, s.wrapError("read the provider's firewall of server "+serverID, err)
	}
	return all[0], nil
}

// SaveProviderFirewall writes a record and raises its Revision. The error is fleet.Conflict if it was written since it was read.
func (s *Store) SaveProviderFirewall(ctx context.Context, f *ProviderFirewall) error {
	next := *f
	next.Revision++
	err := s.write(ctx, "record the provider's firewall of server "+f.ServerID, func(t *tx) error {
		if f.Revision > 0 {
			if err := removeProviderFirewall(ctx, t, *f); err != nil {
				return err
			}
		}
		err := t.insert(ctx, "provider_firewalls", providerFirewallColumns(&next))
		if isUniqueViolation(err) {
			return providerFirewallConflict()
		}
		return err
	})
	if err == nil {
		*f = next
	}
	return err
}

// RemoveProviderFirewall deletes a record. The error is fleet.Conflict if it was written since it was read.
func (s *Store) RemoveProviderFirewall(ctx context.Context, f ProviderFirewall) error {
	return s.write(ctx, "remove the firewall record of server "+f.ServerID, func(t *tx) error { return removeProviderFirewall(ctx, t, f) })
}

func removeProviderFirewall(ctx context.Context, t *tx, f ProviderFirewall) error {
	n, err := rowsAffected(t.ExecContext(ctx, `DELETE FROM provider_firewalls WHERE server_id = $1 AND revision = $2`, f.ServerID, f.Revision))
	if err == nil && n == 0 {
		return providerFirewallConflict()
	}
	return err
}

func providerFirewallConflict() error {
	return fleet.Errorf(fleet.Conflict, "it was modified concurrently").WithHint("try again")
}
