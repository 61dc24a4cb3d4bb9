package app

import (
	"context"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/notify"
)

// wireNotifiers connects the reconciler and the manager to the sender of notifications.
func (a *App) wireNotifiers(o Options) {
	mail := a.Settings.Mail
	mail.Dial = o.Dial
	// Do not follow redirects: chat services send none, and they could lead anywhere.
	client := &http.Client{Timeout: time.Minute, Transport: newTransport(o.Dial), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	s := &notify.Sender{Client: client, Mail: mail, URL: a.Settings.URL}
	a.Reconciler.Send = func(ctx context.Context, n fleet.Notifier, begun, resolved []fleet.Notice) error {
		return s.Send(ctx, n, notify.Message{Begun: begun, Resolved: resolved})
	}
	a.Manager.SendTestMessage = func(ctx context.Context, n fleet.Notifier) error { return s.Send(ctx, n, notify.Message{Test: true}) }
}
