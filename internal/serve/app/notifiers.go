package app

import (
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/notify"
)

// newSender returns the sender of alerts.
func (a *App) newSender(o Options) *notify.Sender {
	mail := a.Settings.Mail
	mail.Dial = o.Dial
	// Do not follow redirects: chat services send none, and they could lead anywhere.
	client := &http.Client{Timeout: time.Minute, Transport: newTransport(o.Dial), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &notify.Sender{Client: client, Mail: mail, URL: a.Settings.URL}
}
