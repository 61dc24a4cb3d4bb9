package access

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Authenticate returns the caller of a request. It returns fleet.Unauthorized for missing or wrong credentials, and
// fleet.Exhausted after too many wrong guesses from one address.
func (a *Access) Authenticate(r *http.Request) (*rights.Caller, error) {
	caller, err := a.checkCredentials(r)
	if err != nil {
		return nil, err
	}
	a.describeRequest(caller, r)
	return caller, nil
}

func (a *Access) describeRequest(caller *rights.Caller, r *http.Request) {
	caller.Way, caller.Address, caller.Refuse = wayOf(r), a.clientAddress(r), a.refuse
	caller.Program, caller.Request = r.UserAgent(), fleet.NewID()
}

func (a *Access) checkCredentials(r *http.Request) (*rights.Caller, error) {
	if caller, err := a.sessionCaller(r); caller != nil || err != nil {
		return caller, err
	}
	if len(r.Header.Get("Authorization")) > maxAuthorizationSize {
		return nil, fleet.Errorf(fleet.Unauthorized, "the Authorization header is longer than %d KiB", maxAuthorizationSize>>10).WithHint("send only the token")
	}
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return a.checkToken(r.Context(), strings.TrimSpace(token))
	}
	if _, password, ok := r.BasicAuth(); ok {
		_, err := a.checkPassword(r, password)
		return firstAdministrator(rights.ByPassword), err
	}
	return nil, fleet.Errorf(fleet.Unauthorized, "log in first").
		WithHint("send an API token as `Authorization: Bearer …`, or the password by Basic authentication")
}

func firstAdministrator(login rights.Login) *rights.Caller {
	return &rights.Caller{PersonID: rights.FirstAdministrator, Person: rights.FirstAdministrator, Login: login, Rights: rights.All()}
}

func personCaller(p store.Person, login rights.Login) *rights.Caller {
	return &rights.Caller{PersonID: p.ID, Person: p.Name, Login: login, Rights: p.Rights()}
}

// wayOf returns the surface of a request. Any program can send the User-Agent of a command, so no right depends on the way.
func wayOf(r *http.Request) rights.Way {
	switch {
	case !strings.HasPrefix(r.URL.Path, "/api/") && r.URL.Path != "/metrics":
		return rights.Page
	case strings.HasPrefix(r.UserAgent(), client.CommandAgent):
		return rights.Command
	case strings.HasPrefix(r.UserAgent(), client.KubeconfigAgent):
		return rights.Kubeconfig
	}
	return rights.API
}

func (a *Access) clientAddress(r *http.Request) string {
	if a.ClientAddress != nil {
		return a.ClientAddress(r)
	}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		return host
	}
	return r.RemoteAddr
}

// RequireAuth passes authenticated requests to next, with their caller in the context, and all others to onError.
func (a *Access) RequireAuth(next http.Handler, onError func(http.ResponseWriter, *http.Request, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := a.Authenticate(r)
		if err != nil {
			a.auditInvalidToken(r, err)
			onError(w, r, err)
			return
		}
		reauth := func() error {
			now, err := a.Authenticate(r)
			if err == nil && !slices.Equal(now.Rights, caller.Rights) {
				return fleet.Errorf(fleet.Forbidden, "the permissions of %s have changed", caller.Actor()).WithHint("try again")
			}
			return err
		}
		a.serveAudited(next, w, r.WithContext(context.WithValue(rights.WithCaller(r.Context(), caller), reauthKey{}, reauth)))
	})
}

type reauthKey struct{}

// Reauthenticate checks the credentials of ctx's request again. Long-lived responses call it, so that they end when the session
// or token does, or when the caller's rights change.
func Reauthenticate(ctx context.Context) error {
	if reauth, ok := ctx.Value(reauthKey{}).(func() error); ok {
		return reauth()
	}
	return nil
}

// Actor returns the name of the person or token of ctx's request, or "".
func Actor(ctx context.Context) string {
	if caller := rights.CallerOf(ctx); caller != nil {
		return caller.Actor()
	}
	return ""
}
