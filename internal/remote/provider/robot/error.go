package robot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// APIError is an error response from Robot. Decide by Code, never by Status: statuses have differed between versions of the documentation.
type APIError struct {
	Status  int
	Code    string // SERVER_NOT_FOUND; "" if the response was not Robot's
	Message string
	Missing []string // with INVALID_INPUT: parameters
	Invalid []string
	// Interval is the window of an exceeded rate limit, in seconds, or 0 if not given.
	Interval int
}

func (e *APIError) Error() string {
	if e.Code == "" {
		return strings.TrimSpace(fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status)))
	}
	text := fmt.Sprintf("%d %s", e.Status, e.Code)
	if e.Message != "" {
		text += ", " + strings.ToLower(e.Message[:1]) + e.Message[1:]
	}
	if len(e.Missing) > 0 {
		text += "; missing: " + strings.Join(e.Missing, ", ")
	}
	if len(e.Invalid) > 0 {
		text += "; invalid: " + strings.Join(e.Invalid, ", ")
	}
	return text
}

// hasCode reports whether err is an APIError with one of the codes.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*APIError](err)
	return ok && slices.Contains(codes, e.Code)
}

// lenientStrings is a list that Robot may also send as null, a single string or something else.
type lenientStrings []string

func (s *lenientStrings) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) == nil && one != "" {
		*s = lenientStrings{one}
		return nil
	}
	var many []any
	if json.Unmarshal(data, &many) == nil {
		for _, v := range many {
			*s = append(*s, fmt.Sprint(v))
		}
	}
	return nil
}

// responseError returns the error in a response, or nil. An error object counts regardless of the status.
func responseError(r request, resp response) error {
	var body struct {
		Error struct {
			Code     string         `json:"code"`
			Message  string         `json:"message"`
			Missing  lenientStrings `json:"missing"`
			Invalid  lenientStrings `json:"invalid"`
			Interval int            `json:"interval"`
		} `json:"error"`
	}
	hasErrorObject := json.Unmarshal(resp.body, &body) == nil && body.Error.Code != ""
	if resp.ok() && !hasErrorObject {
		return nil
	}

	e := &APIError{
		Status: resp.status, Code: body.Error.Code, Message: body.Error.Message,
		Missing: body.Error.Missing, Invalid: body.Error.Invalid, Interval: body.Error.Interval,
	}
	if !hasErrorObject {
		return plainHTTPError(r, e)
	}

	kind, hint := classifyError(e)
	if e.Code == "RESET_MANUAL_ACTIVE" {
		return &fleet.Error{Kind: kind, Text: r.String(), Hint: hint, Err: fmt.Errorf("a technician is working on the server: %w", e)}
	}
	return &fleet.Error{Kind: kind, Text: r.String(), Hint: hint, Err: e}
}

// plainHTTPError explains an error response without Robot's error object. It comes from the web server or a proxy in front of it.
func plainHTTPError(r request, e *APIError) error {
	kind, hint := fleet.Unavailable, "Robot appears to be down: https://status.hetzner.com"
	switch e.Status {
	case http.StatusUnauthorized:
		kind, hint = fleet.Unauthorized, ""
	case http.StatusForbidden:
		return &blockedError{until: time.Now().Add(blockDuration), err: e}
	case http.StatusServiceUnavailable:
		hint = "Robot is under maintenance: https://status.hetzner.com"
	case http.StatusNotFound, http.StatusMovedPermanently, http.StatusFound:
		hint = "check that the base URL points to the Robot webservice, " + DefaultURL
	}
	return &fleet.Error{Kind: kind, Text: r.String(), Hint: hint, Err: e}
}

// blockedError means that Robot's web server rejects every request from this address, whatever the login. It is not about
// permissions, which Robot rejects with its own error object. The block ends by itself.
type blockedError struct {
	until time.Time
	err   error
}

func (e *blockedError) Error() string {
	return "robot has blocked this address after failed logins or too many requests: " + e.err.Error()
}

// Unwrap makes fleet.KindOf see an Unavailable error.
func (e *blockedError) Unwrap() []error {
	return []error{fleet.Errorf(fleet.Unavailable, "robot has blocked this address").
		WithHint("wait: it resumes automatically at %s; `%s` retries now", e.until.Format("15:04:05"), fleet.Command("account check", "")), e.err}
}

// RetryAt returns when the block should be over.
func (e *blockedError) RetryAt() time.Time { return e.until }

// WaitsFor describes the wait for display.
func (e *blockedError) WaitsFor() string { return waitForUnblock }

const waitForUnblock = "Robot to unblock this address"

// temporaryError is an error that is worth retrying at a known time.
type temporaryError struct {
	error
	until time.Time
}

func (e temporaryError) Unwrap() error      { return e.error }
func (e temporaryError) RetryAt() time.Time { return e.until }
func (e temporaryError) WaitsFor() string   { return waitForUnblock }

// classifyError maps an API error to a kind and a hint for the user.
func classifyError(e *APIError) (fleet.Kind, string) {
	switch e.Code {
	case "UNAUTHORIZED":
		return fleet.Unauthorized, ""
	case "RATE_LIMIT_EXCEEDED":
		return fleet.Exhausted, ""
	case "INVALID_INPUT":
		return fleet.Invalid, ""
	case "SERVER_NOT_FOUND":
		return fleet.NotFound, "check at https://robot.hetzner.com/server whether the account still has it"
	case "BOOT_NOT_AVAILABLE", "RESET_NOT_AVAILABLE", "WOL_NOT_AVAILABLE", "FIREWALL_NOT_AVAILABLE", "FIREWALL_PORT_NOT_FOUND":
		return fleet.Invalid, "Robot does not offer this for this server: contact Hetzner support"
	case "RESET_MANUAL_ACTIVE":
		return fleet.Refused, "wait for the email from Hetzner, then try again"
	case "VSWITCH_IN_PROCESS", "FIREWALL_IN_PROCESS":
		return fleet.Conflict, "Robot is still processing an earlier change (up to two minutes): try again"
	case "BOOT_ALREADY_ENABLED", "BOOT_BLOCKED", "CONFLICT":
		return fleet.Conflict, "another change to the server is in progress: try again"
	case "VSWITCH_VLAN_NOT_UNIQUE":
		return fleet.Invalid, "the server is in another vSwitch with the same VLAN: remove it there first"
	case "VSWITCH_LIMIT_REACHED", "VSWITCH_SERVER_LIMIT_REACHED", "VSWITCH_PER_SERVER_LIMIT_REACHED":
		return fleet.Invalid, "the limits are 100 servers per vSwitch and 5 vSwitches per server: remove one first"
	case "VSWITCH_NOT_AVAILABLE":
		return fleet.Invalid, "the server's location or product has no vSwitches: contact Hetzner support"
	case "BOOT_ACTIVATION_FAILED", "BOOT_DEACTIVATION_FAILED", "RESET_FAILED", "WOL_FAILED", "INTERNAL_ERROR":
		return fleet.Unavailable, "this is usually temporary: try again"
	}

	switch {
	case strings.HasSuffix(e.Code, "NOT_FOUND"):
		return fleet.NotFound, ""
	case e.Status == http.StatusConflict:
		return fleet.Conflict, ""
	case e.Status == http.StatusForbidden:
		return fleet.Forbidden, "grant the webservice user this permission at https://robot.hetzner.com/preferences/index"
	case e.Status >= 500:
		return fleet.Unavailable, "Robot appears to be down: https://status.hetzner.com"
	}

	return fleet.Invalid, ""
}

// transportError explains that no response arrived. A write may have taken effect anyway.
func transportError(ctx context.Context, r request, err error) error {
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", r, err)
	}
	return &fleet.Error{
		Kind: fleet.Unavailable, Text: r.String(), Err: err,
		Hint: "check that the manager can reach " + DefaultURL + ", and see https://status.hetzner.com",
	}
}

func malformedResponseError(path string, cause error) error {
	return &fleet.Error{
		Kind: fleet.Unavailable, Text: "robot: the response to " + path + " is malformed", Err: cause,
		Hint: "Robot appears to be down, or the base URL is wrong: try again later",
	}
}

// handleRateLimit turns RATE_LIMIT_EXCEEDED into a BudgetError and marks the budget exhausted. Robot reports the window's length
// but not its end, so we wait a full window to avoid a second rejection.
func (c *Client) handleRateLimit(ctx context.Context, group string, err error) error {
	e, ok := errors.AsType[*APIError](err)
	if !ok || e.Code != "RATE_LIMIT_EXCEEDED" {
		return err
	}
	interval := time.Duration(e.Interval) * time.Second
	if interval <= 0 {
		interval = time.Hour
	}
	until := time.Now().Add(interval)
	if err := c.budget.MarkExhausted(ctx, group, until); err != nil {
		return err
	}
	return &provider.BudgetError{Group: group, Until: until}
}
