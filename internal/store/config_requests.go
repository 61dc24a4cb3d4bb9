package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PublicAddress holds the public addresses of a server. Each may be "".
type PublicAddress struct {
	ServerID            string
	IPv4, IPv6, IPv6Net string
}

// PublicAddresses lists the addresses of all servers but the missing ones, whose addresses may belong to a stranger by now.
func (s *Store) PublicAddresses(ctx context.Context) ([]PublicAddress, error) {
	columnsOf := func(a *PublicAddress) columns {
		return columns{{"id", &a.ServerID}, {"ipv4", &a.IPv4}, {"ipv6", &a.IPv6}, {"ipv6_net", &a.IPv6Net}}
	}
	all, err := selectAll(ctx, s.reader, columnsOf, `servers WHERE missing_at = 0`)
	return all, s.wrapError("list the addresses of servers", err)
}

// AddEventOncePer adds e, unless its target has an event with the same verb that is less than interval older. It returns the time of
// the newest such event. Replicas that call it at once add one event.
func (s *Store) AddEventOncePer(ctx context.Context, interval time.Duration, e fleet.Event) (newest time.Time, err error) {
	s.fillIDAndTime(&e.ID, &e.At)
	err = s.write(ctx, "write event "+e.Verb, func(t *tx) (err error) {
		if err := t.lockCounter(ctx, e.Verb); err != nil {
			return err
		}
		if newest, err = newestEventTime(ctx, t, e.Verb, e.TargetID); err != nil || e.At.Sub(newest) < interval {
			return err
		}
		newest = e.At
		return s.addEvent(ctx, t, &e)
	})
	return newest, err
}

// UnansweredConfigRequest returns when a server was recorded to ask for a machine config without an install, or the zero time if it
// did not or has stopped; see fleet.Server.MayStillAskForConfig.
func (s *Store) UnansweredConfigRequest(ctx context.Context, server fleet.Server, now time.Time) (time.Time, error) {
	at, err := newestEventTime(ctx, s.reader, fleet.ConfigRequestVerb, server.ID)
	if err != nil || !server.MayStillAskForConfig(at, now) {
		return time.Time{}, s.wrapError("read the events of "+server.Name, err)
	}
	return at, nil
}

// newestEventTime returns the zero time if there is no such event.
func newestEventTime(ctx context.Context, q queryer, verb, targetID string) (time.Time, error) {
	all, err := selectAll(ctx, q, eventColumns, `events WHERE target_id = $1 AND verb = $2 ORDER BY at DESC LIMIT 1`, targetID, verb)
	if len(all) == 0 {
		return time.Time{}, err
	}
	return all[0].At, err
}
