// Package clierr classifies the errors of commands, and adds command-line hints to them.
package clierr

import (
	"cmp"
	"errors"
	"net/http"
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ConflictExitCode is the exit code for an error of the kind conflict.
const ConflictExitCode = 5

// HasKind reports whether err is an API error of this kind.
func HasKind(err error, kind client.Kind) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Kind == kind
}

// IsMissingRoute reports whether err may come from a manager of an earlier release that lacks the route.
func IsMissingRoute(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed)
}

// IsUnknownRoute is like IsMissingRoute, but false if the route exists and something that the request names does not.
func IsUnknownRoute(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Status == http.StatusMethodNotAllowed || pointsToRouteList(e))
}

// pointsToRouteList matches the error of every release for a path that it does not serve.
func pointsToRouteList(e *client.Error) bool { return strings.HasPrefix(e.Hint, "/openapi.json") }

// ErrNotLoggedIn marks the errors with which the manager, not a provider, has rejected credentials.
var ErrNotLoggedIn = errors.New("not logged in")

// loginHint tells a user without valid credentials how to log in.
const loginHint = "log in: talos-manager login, or with the manager's password: talos-manager context add NAME --url URL; or pass a token with --token or TALOS_MANAGER_TOKEN"

// AddHint adds command-line advice to errors of the API client.
func AddHint(err error) error {
	var e *client.Error
	if !errors.As(err, &e) {
		return err
	}
	switch {
	case e.Kind == client.Unauthorized && (e.Hint == "" || e.Message == "log in first"): // other such errors concern a provider's credentials
		e.Hint, e.Err = loginHint, ErrNotLoggedIn
	case e.Kind == client.Unavailable && e.Err != nil: // without a client-side cause, the manager has responded
		e.Hint = "is the manager running? Start it with talos-manager serve, or select another with --url"
	}
	return err
}

// OfPreview returns err, or else the error with which the previewed operation would be rejected.
func OfPreview(preview client.OperationPreview, err error) error {
	if err != nil || len(preview.Problems) == 0 {
		return AddHint(err)
	}
	q := preview.Problems[0]
	return fleet.Errorf(fleet.Kind(cmp.Or(q.Kind, client.Refused)), "%s", q.Text).WithHint("%s", q.Hint) // earlier releases name no kind
}

// WithFileName prefixes err with a file name and fills that name into its hint. It returns nil for nil.
func WithFileName(file string, err error) error {
	if err == nil {
		return nil
	}
	return fleet.Errorf(fleet.KindOf(err), "%s: %w", file, err).WithHint("%s", FillFilePlaceholder(file, fleet.HintOf(err)))
}

// FillFilePlaceholder replaces FILE in a hint, unless the name is "-" or would need shell quoting.
func FillFilePlaceholder(file, hint string) string {
	if file == "-" || strings.ContainsAny(file, " '\"$\\") {
		return hint
	}
	return filePlaceholder.ReplaceAllLiteralString(hint, file)
}

// HintOf returns the hint of a usage error, an API error or a fleet error, or "".
func HintOf(err error) string {
	if u, ok := errors.AsType[*term.UsageError](err); ok {
		return u.Hint
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		if pointsToRouteList(e) { // that hint is for API clients
			return ""
		}
		return e.Hint
	}
	return fleet.HintOf(err)
}

var filePlaceholder = regexp.MustCompile(`\bFILE\b`)
