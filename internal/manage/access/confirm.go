package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/signon"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A provider does not say when it removes a person. So a request of a person asks it, by the refresh token, if its last word is
// too old. A refresh token may work only once, so one request of all replicas asks, and the others wait for its result.

const (
	// confirmInterval, the life of a cluster certificate and the clocks' skew together must stay under an hour.
	confirmInterval = 15 * time.Minute
	// silenceTTL is how long the provider's last word counts while it does not answer.
	silenceTTL = time.Hour
	// askInterval is the pause between two requests for a person. It is longer than askTimeout, so they never overlap.
	askInterval = time.Minute
	askTimeout  = signon.Timeout + 2*time.Second
	askPoll     = 50 * time.Millisecond
)

// longAgo is a ConfirmBy that has passed by the clock of every replica. The zero time would mean a person with a password.
var longAgo = time.Unix(1, 0)

// ErrNotConfirmed is in the chain of each error for a person whom the provider of single sign-on no longer vouches for.
var ErrNotConfirmed = errors.New("the SSO session has ended")

// confirm returns p with the rights that the provider gives now, or an error if it no longer vouches for p.
func (a *Access) confirm(ctx context.Context, p store.Person) (store.Person, error) {
	if p.ConfirmBy.IsZero() || !a.isDue(p.ConfirmBy) {
		return p, nil
	}
	i, err := a.askOrWait(ctx, p)
	if err == nil && a.isDue(i.ConfirmBy) {
		err = a.checkUnconfirmed(i)
	}
	if err == nil {
		p, err = a.store.Person(ctx, p.ID)
	}
	if fleet.KindOf(err) == fleet.NotFound {
		err = notConfirmed(i, "an administrator removed the user")
	}
	return p, err
}

// isDue reports whether confirmBy has passed. It also has if it is too far ahead: the clock was set back.
func (a *Access) isDue(confirmBy time.Time) bool {
	left := confirmBy.Sub(a.now())
	return left <= 0 || left > confirmInterval+maxClockSkew
}

// checkUnconfirmed decides about a person whose confirmation is overdue.
func (a *Access) checkUnconfirmed(i store.SignOnIdentity) error {
	switch {
	case !a.isOfProvider(i):
		return notConfirmed(i, "the manager no longer uses the provider "+i.Issuer)
	case i.RefreshToken == "":
		return notConfirmed(i, cmp.Or(i.Problem, "the provider issued no refresh token, so a login lasts 15 minutes"))
	case strings.Contains(i.Problem, signon.MaybeRemoved): // no grace period, but an outage must not delete tokens either
		return notConfirmed(i, i.Problem).WithHint("try again in a minute, or log in again")
	case a.now().Sub(i.ConfirmedAt).Abs() >= silenceTTL:
		return notConfirmed(i, "the provider has not confirmed it for an hour: "+cmp.Or(i.Problem, "no response yet")).
			WithHint("try again when the provider is back; users with a password can still log in")
	}
	return nil
}

// ssoExpiry returns when a user's access stops for lack of a refresh token, or the zero time if it does not.
func (a *Access) ssoExpiry(ctx context.Context, personID string) time.Time {
	i, err := a.store.IdentityOf(ctx, personID)
	if err != nil || i.RefreshToken != "" { // users with a password have no identity
		return time.Time{}
	}
	return i.ConfirmBy
}

func notConfirmed(i store.SignOnIdentity, reason string) *fleet.Error {
	return fleet.Errorf(fleet.Unauthorized, "%w for %s: %s", ErrNotConfirmed, i.Name, reason).WithHint("log in to the console again")
}

func (a *Access) isOfProvider(i store.SignOnIdentity) bool {
	return a.SignOn != nil && a.SignOn.Config().Issuer == i.Issuer
}

// mayAsk reports whether the provider should be asked for i now.
func (a *Access) mayAsk(i store.SignOnIdentity) bool {
	return a.isDue(i.ConfirmBy) && a.isOfProvider(i) && i.RefreshToken != "" && a.now().Sub(i.AskedAt).Abs() >= askInterval
}

// askOrWait returns p's identity after the provider was asked, by this request or another. While the provider is known to be
// away, only the request that asks waits.
func (a *Access) askOrWait(ctx context.Context, p store.Person) (store.SignOnIdentity, error) {
	i, err := a.store.IdentityOf(ctx, p.ID)
	if err != nil {
		return store.SignOnIdentity{Name: p.Name}, err
	}
	if a.mayAsk(i) {
		if i, err = a.ask(context.WithoutCancel(ctx), i); err != nil { // a client that hangs up must not lose the next refresh token
			return i, err
		}
	}

	isBeingAsked := func() bool { return i.Problem == "" && a.now().Sub(i.AskedAt).Abs() < askTimeout }
	if !isBeingAsked() {
		return i, nil
	}
	waiting, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err = wait.Until(waiting, "the SSO provider", askPoll, func(context.Context) (done bool, err error) {
		i, err = a.store.IdentityOf(ctx, p.ID)
		return !isBeingAsked(), err
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil { // the replica that asked is gone
		err = nil
	}
	return i, err
}

// ask uses the refresh token and stores the result, unless another request was faster.
func (a *Access) ask(ctx context.Context, before store.SignOnIdentity) (store.SignOnIdentity, error) {
	var claimed bool
	asked, err := a.store.ChangeIdentity(ctx, before.ID, func(i *store.SignOnIdentity) {
		if claimed = a.mayAsk(*i); !claimed {
			return
		}
		if a.now().Sub(i.AskedAt) > confirmInterval { // an old problem is no reason for others not to wait
			i.Problem = ""
		}
		i.AskedAt = a.now()
	})
	if err != nil && fleet.KindOf(err) != fleet.NotFound { // a full disk counts as silence, so that people can get in to mend it
		before.Problem = err.Error()
		return before, nil
	}
	if err != nil || !claimed {
		return asked, err
	}

	account, refusal := a.SignOn.Refresh(ctx, asked.Subject, asked.RefreshToken)
	i, err := a.changeIdentity(ctx, asked, func(i *store.SignOnIdentity) {
		switch {
		case i.RefreshToken != asked.RefreshToken: // a login came between, and knows better
		case refusal == nil:
			a.setConfirmed(i, account)
		case fleet.KindOf(refusal) == fleet.Unauthorized:
			i.Groups, i.RefreshToken, i.ConfirmedAt, i.Problem = nil, "", time.Time{}, refusal.Error()
		default:
			i.RefreshToken, i.Problem = account.RefreshToken, refusal.Error()
		}
	})
	switch {
	case err != nil:
	case i.ConfirmedAt.IsZero():
		// The tokens must not work again if the account is let back in: it may have been closed because they were stolen.
		_, err = a.EndAccess(ctx, store.Person{ID: i.PersonID, Name: i.Name}, i.Problem)
	case i.Problem != "" && asked.Problem == "":
		a.recordSignOn(ctx, "login.unconfirmed", i.PersonID, fmt.Sprintf("%s could not be confirmed: %s", i.Name, i.Problem))
	}
	return i, err
}

// setConfirmed notes what the provider has just said about i.
func (a *Access) setConfirmed(i *store.SignOnIdentity, account signon.Identity) {
	i.Groups, i.Claims, i.RefreshToken = account.Groups, account.Claims, account.RefreshToken
	i.ConfirmedAt, i.ConfirmBy = a.now(), a.now().Add(confirmInterval)
	i.AskedAt, i.Problem = time.Time{}, ""
}

// changeIdentity is like Store.ChangeIdentity, and records a change of groups.
func (a *Access) changeIdentity(ctx context.Context, before store.SignOnIdentity, change func(*store.SignOnIdentity)) (store.SignOnIdentity, error) {
	i, err := a.store.ChangeIdentity(ctx, before.ID, change)
	if err == nil && !i.ConfirmedAt.IsZero() && !slices.Equal(i.Groups, before.Groups) {
		a.recordSignOn(ctx, "person.groups", i.PersonID, fmt.Sprintf("%s now has %s; before: %s", i.Name, describeGroups(i.Groups), describeGroups(before.Groups)))
	}
	return i, err
}

func describeGroups(groups []string) string {
	const maxNamed = 20
	if len(groups) == 0 {
		return "no groups"
	}
	return "the groups " + fleet.JoinTruncated(groups, maxNamed)
}
