package client

import (
	"context"
	"net/http"
	"time"
)

// Notifier is a destination for notifications. The API returns its address only with the secret parts removed.
type Notifier struct {
	ID         string    `json:"id"`
	Name       string    `json:"name"`
	Kind       string    `json:"kind" enum:"slack,email,ntfy,webhook"`
	Address    string    `json:"address" doc:"the address, with secrets redacted"`
	Quiet      []string  `json:"quiet,omitempty" doc:"quiet hours, when only urgent alerts are sent"`
	TimeZone   string    `json:"timeZone,omitempty" doc:"time zone of the quiet hours; absent: UTC"`
	UrgentOnly bool      `json:"urgentOnly,omitempty"`
	Problem    string    `json:"problem,omitempty" doc:"why the last delivery failed; absent on success"`
	CreatedAt  time.Time `json:"createdAt"`
}

// NewNotifier is the request for AddNotifier.
type NewNotifier struct {
	Name       string   `json:"name" flag:"-" doc:"1 to 63 of a-z, 0-9 and '-'"`
	Kind       string   `json:"kind" enum:"slack,email,ntfy,webhook" doc:"slack also works for Mattermost, Rocket.Chat, and Discord with /slack appended to its URL"`
	Address    string   `json:"address" writeOnly:"true" doc:"webhook URL, https://ntfy.sh/TOPIC, or comma-separated email addresses"`
	Quiet      []string `json:"quiet,omitempty" split:"true" doc:"quiet hours, when only urgent alerts are sent: daily 22:00-07:00"`
	TimeZone   string   `json:"timeZone,omitempty" form:"zone" doc:"time zone of the quiet hours, like Europe/Berlin; absent: UTC"`
	UrgentOnly bool     `json:"urgentOnly,omitempty" form:"urgent" doc:"send only urgent alerts"`
}

// NotifierUpdate is a partial update of a notifier. Nil fields stay unchanged. A new address must accept a test message before
// it is stored.
type NotifierUpdate struct {
	Name       *string   `json:"name,omitempty" doc:"1 to 63 of a-z, 0-9 and '-'"`
	Address    *string   `json:"address,omitempty" writeOnly:"true" doc:"new address; the kind cannot change"`
	Quiet      *[]string `json:"quiet,omitempty" split:"true" doc:"quiet hours, when only urgent alerts are sent: daily 22:00-07:00; empty: none"`
	TimeZone   *string   `json:"timeZone,omitempty" doc:"time zone of the quiet hours, like Europe/Berlin; empty: UTC"`
	UrgentOnly *bool     `json:"urgentOnly,omitempty" doc:"send only urgent alerts"`
}

// Notifiers lists the notifiers.
func (c *Client) Notifiers(ctx context.Context) (List[Notifier], error) {
	return call[List[Notifier]](ctx, c, http.MethodGet, apiPath("/notifiers"), nil, nil)
}

// AddNotifier sends a test message and stores the notifier if the message is delivered.
func (c *Client) AddNotifier(ctx context.Context, n NewNotifier) (Notifier, error) {
	return call[Notifier](ctx, c, http.MethodPost, apiPath("/notifiers"), nil, n)
}

// UpdateNotifier changes a notifier, given by ID or name.
func (c *Client) UpdateNotifier(ctx context.Context, ref string, u NotifierUpdate) (Notifier, error) {
	return call[Notifier](ctx, c, http.MethodPatch, apiPath("/notifiers/%s", ref), nil, u)
}

// TestNotifier sends a test message and returns an error if it is not delivered.
func (c *Client) TestNotifier(ctx context.Context, ref string) (Notifier, error) {
	return call[Notifier](ctx, c, http.MethodPost, apiPath("/notifiers/%s/test", ref), nil, nil)
}

// RemoveNotifier deletes a notifier, given by ID or name.
func (c *Client) RemoveNotifier(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/notifiers/%s", ref), nil, nil)
}
