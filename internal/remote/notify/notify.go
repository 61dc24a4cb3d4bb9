// Package notify alerts people by chat, e-mail or ntfy, and programs by webhook. One message covers everything new, with a line
// for each cause. It keeps nothing of a response except whether the message was accepted.
package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

type Sender struct {
	Client *http.Client
	Mail   Mail
	URL    string // base URL of this program for links; optional
}

// Message is one notification, with the notices that began and ended since the last.
type Message struct {
	Begun    []fleet.Notice
	Resolved []fleet.Notice
	Test     bool // only verifies delivery
}

// Send delivers m to a notifier.
func (s *Sender) Send(ctx context.Context, n fleet.Notifier, m Message) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var err error
	switch n.Kind {
	case fleet.Email:
		err = s.Mail.send(ctx, n.Address, m.Title(), m.plainText(s.URL, math.MaxInt))
	case fleet.Slack:
		err = s.postJSON(ctx, n.Address, map[string]any{"text": slackText(m, s.URL)})
	case fleet.Ntfy:
		err = s.publishNtfy(ctx, n.Address, m)
	default:
		err = s.postJSON(ctx, n.Address, m.webhookPayload(s.URL))
	}
	if e, ok := errors.AsType[*url.Error](err); ok { // its text contains the full, secret address
		err = e.Err
	}
	if err != nil {
		hint := cmp.Or(fleet.HintOf(err), "check the address, and that the manager can reach it")
		return fleet.Errorf(fleet.Unavailable, "notify alert channel %s: %w", n.Name, err).WithHint("%s", hint)
	}
	return nil
}

func (s *Sender) postJSON(ctx context.Context, address string, payload any) error {
	text, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "talos-manager")
	resp, err := s.Client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // drain, so that the connection is reused
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fleet.Errorf(fleet.Unavailable, "%s returned %s", r.URL.Host, resp.Status)
	}
	return nil
}

// publishNtfy publishes as JSON (docs.ntfy.sh/publish), because headers would have to be ASCII.
func (s *Sender) publishNtfy(ctx context.Context, address string, m Message) error {
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	topic := path.Base(u.Path)
	u.Path = path.Dir(strings.TrimSuffix(u.Path, "/"))
	payload := map[string]any{"topic": topic, "title": m.Title(), "message": m.plainText(s.URL, maxNtfyBytes), "priority": 3, "tags": []string{"warning"}}
	if m.isUrgent() {
		payload["priority"] = 5
	}
	if len(m.Begun) == 0 {
		payload["tags"] = []string{"white_check_mark"}
	}
	if s.URL != "" {
		payload["click"] = s.URL + m.linkPath()
	}
	return s.postJSON(ctx, u.String(), payload)
}
