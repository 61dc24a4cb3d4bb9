package reconcile

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxSkippedServers is how many servers shifting pages can plausibly hide. If more are absent, they were deleted, and fetching
// each would use up the account's calls.
const maxSkippedServers = 100

// addSkippedServers fetches each known server that a paged listing lacks, and adds it if it still exists.
func (r *Reconciler) addSkippedServers(ctx context.Context, accountID string, driver provider.Driver, l *provider.Listing) error {
	if !l.Paged {
		return nil
	}
	known, err := r.Store.Servers(ctx, store.ServerFilter{AccountID: accountID, WithoutFacts: true})
	if err != nil {
		return err
	}
	listed := map[string]bool{}
	for _, s := range l.Servers {
		listed[s.ProviderID] = true
	}
	absent := slices.DeleteFunc(known, func(s fleet.Server) bool { return listed[s.ProviderID] })
	if len(absent) > maxSkippedServers {
		return nil
	}

	for _, s := range absent {
		found, err := driver.Server(ctx, s.ProviderID)
		if fleet.KindOf(err) == fleet.NotFound {
			continue
		}
		if err != nil {
			return err
		}
		l.Servers = append(l.Servers, found)
	}
	return nil
}

// fillUnreadVSwitches takes the vSwitches and members that a listing could not read from our records.
func (r *Reconciler) fillUnreadVSwitches(ctx context.Context, accountID string, l *provider.Listing) error {
	if !l.VSwitchesUnknown && len(l.UnreadVSwitches) == 0 {
		return nil
	}
	vswitches, err := r.Store.VSwitches(ctx, accountID)
	if err != nil {
		return err
	}
	vswitches = slices.DeleteFunc(vswitches, func(v fleet.VSwitch) bool { return !v.MissingAt.IsZero() })
	if l.VSwitchesUnknown {
		l.VSwitches = vswitches
	}
	unread := map[string]string{} // provider IDs by our IDs
	for _, v := range vswitches {
		if l.VSwitchesUnknown || slices.Contains(l.UnreadVSwitches, v.ProviderID) {
			unread[v.ID] = v.ProviderID
		}
	}

	known, err := r.Store.Servers(ctx, store.ServerFilter{AccountID: accountID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	vswitchOf := map[string]string{}
	for _, s := range known {
		vswitchOf[s.ProviderID] = unread[s.VSwitchID]
	}
	for i, s := range l.Servers {
		if s.VSwitch == "" {
			l.Servers[i].VSwitch = vswitchOf[s.ProviderID]
		}
	}
	return nil
}
