package hcloud

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// maxLockAttempts limits attempts while a server is locked by its previous action, which hcloud-go does not retry, or is changed
// concurrently. After that, the caller polls again.
const maxLockAttempts = 4

// retryWhileLocked repeats call for some seconds while the server is locked.
func (d *Driver) retryWhileLocked(ctx context.Context, call func() error) error {
	var lastErr error
	tries := 0
	err := wait.Until(ctx, "the server to be unlocked", d.pollInterval, func(context.Context) (bool, error) {
		lastErr = call()
		tries++
		return !isBusy(lastErr) || tries == maxLockAttempts, nil
	})
	if err != nil {
		return err
	}
	return lastErr
}

func isBusy(err error) bool {
	return hcloud.IsError(err, hcloud.ErrorCodeLocked, hcloud.ErrorCodeConflict)
}

// wrapError turns an hcloud-go error into a user-facing one. It returns nil for nil.
func (d *Driver) wrapError(ctx context.Context, err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	description := "hcloud: " + fmt.Sprintf(format, args...)
	if b, ok := errors.AsType[*provider.BudgetError](err); ok {
		return fmt.Errorf("%s: %w", description, b)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", description, context.Cause(ctx))
	}
	kind, hint := d.classifyError(err)
	e := &fleet.Error{Kind: kind, Text: description, Hint: hint, Err: err}
	if kind == fleet.Unauthorized || kind == fleet.Forbidden {
		e.Cause.Code = fleet.CodeCredentials
	}
	return e
}

// classifyError returns the kind of err and a hint for the user.
func (d *Driver) classifyError(err error) (fleet.Kind, string) {
	if e, ok := errors.AsType[hcloud.Error](err); ok {
		return classifyCode(e.Code, httpStatus(e))
	}
	if e, ok := errors.AsType[hcloud.ActionError](err); ok {
		if e.Code == string(hcloud.ErrorCodeLocked) || e.Code == string(hcloud.ErrorCodeConflict) {
			return fleet.Conflict, "the server is busy: try again"
		}
		return fleet.Unavailable, "the action failed at Hetzner: try again, and contact Hetzner support if it persists"
	}
	if _, ok := errors.AsType[*fleet.Error](err); ok { // from the database, which counts calls for the rate limit
		return fleet.Unavailable, fleet.HintOf(err)
	}
	if strings.ContainsFunc(d.token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fleet.Unauthorized, tokenHint // hcloud-go refuses to send such a token
	}
	if errors.Is(err, hcloud.ErrStatusCode) {
		return fleet.Unavailable, outageHint + "; or the Cloud API base URL is wrong"
	}
	return fleet.Unavailable, "check that the manager can reach " + DefaultURL + ", and see https://status.hetzner.com"
}

// isRejection reports whether the API has certainly not carried out a request.
func isRejection(e hcloud.Error) bool {
	return httpStatus(e)/100 == 4 && httpStatus(e) != http.StatusRequestTimeout
}

func httpStatus(e hcloud.Error) int {
	if r := e.Response(); r != nil && r.Response != nil {
		return r.StatusCode
	}
	return 0
}

const (
	tokenHint  = "create a token at https://console.hetzner.cloud (project, Security, API tokens, Read & Write) and set it on the account"
	outageHint = "the Cloud API appears to be down: https://status.hetzner.com"
)

// classifyCode maps an API error code, or else the HTTP status, to a kind and a hint.
func classifyCode(code hcloud.ErrorCode, status int) (fleet.Kind, string) {
	switch code {
	case hcloud.ErrorCodeUnauthorized:
		return fleet.Unauthorized, tokenHint
	case "token_readonly":
		return fleet.Forbidden, "the token is read-only; " + tokenHint
	case hcloud.ErrorCodeForbidden:
		return fleet.Forbidden, "the token lacks permission; " + tokenHint
	case hcloud.ErrorCodeNotFound:
		return fleet.NotFound, ""
	case hcloud.ErrorCodeLocked, hcloud.ErrorCodeConflict:
		return fleet.Conflict, "an earlier action on the server is still running: try again"
	case hcloud.ErrorCodeUniquenessError:
		return fleet.Conflict, "the name is already used in the project: choose another"
	case hcloud.ErrorCodeProtected:
		return fleet.Invalid, "remove the protection at https://console.hetzner.cloud first"
	case hcloud.ErrorCodeResourceLocked:
		return fleet.Invalid, "Hetzner has locked it: contact Hetzner support"
	case hcloud.ErrorCodeResourceLimitExceeded:
		return fleet.Invalid, "project limit reached: request an increase at https://console.hetzner.cloud"
	case hcloud.ErrorCodeMaintenance, hcloud.ErrorCodeServerError, hcloud.ErrorCodeBadGateway, hcloud.ErrorCodeTimeout,
		hcloud.ErrorCodeServiceError, hcloud.ErrorCodeUnknownError, hcloud.ErrorCodeResourceUnavailable, "unavailable":
		return fleet.Unavailable, outageHint
	case hcloud.ErrorDeprecatedAPIEndpoint:
		return fleet.Internal, "Hetzner removed this endpoint: upgrade talos-manager"
	}

	switch {
	case status >= http.StatusInternalServerError:
		return fleet.Unavailable, outageHint
	case status == http.StatusConflict || status == http.StatusLocked:
		return fleet.Conflict, "try again"
	}
	return fleet.Invalid, ""
}
