package fleet

import (
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Notifier is a destination for messages about things that need attention, and about their resolution.
type Notifier struct {
	ID      string
	Name    string
	Kind    NotifierKind
	Address string // secret, because anyone who knows a chat's webhook URL can post there
	// QuietHours are windows, in the syntax of ParseWindow, during which only urgent notices are sent. Other notices are sent afterwards.
	QuietHours []string
	TimeZone   string // of QuietHours; "": UTC
	UrgentOnly bool
	CreatedAt  time.Time
	Problem    string // why the last message failed; "" if it was delivered
	ProblemAt  time.Time
}

// NotifierKind is the protocol that a notifier uses.
type NotifierKind string

const (
	Webhook NotifierKind = "webhook" // JSON
	Slack   NotifierKind = "slack"   // also compatible services: Mattermost, Rocket.Chat, Discord with /slack
	Ntfy    NotifierKind = "ntfy"
	Email   NotifierKind = "email" // addresses, comma-separated
)

// NotifierKinds lists every NotifierKind.
var NotifierKinds = []NotifierKind{Slack, Email, Ntfy, Webhook}

func (n *Notifier) Validate() error {
	if err := CheckName("alert channel", n.Name); err != nil {
		return err
	}
	if !slices.Contains(NotifierKinds, n.Kind) {
		return Errorf(Invalid, "unknown alert channel type %q", n.Kind).WithHint("use slack, email, ntfy or webhook")
	}
	if err := n.checkAddress(); err != nil {
		return err
	}
	if _, err := time.LoadLocation(n.TimeZone); err != nil || n.TimeZone == "Local" {
		return Errorf(Invalid, "unknown time zone %q", n.TimeZone).WithHint("use a name like Europe/Berlin")
	}
	for _, text := range n.QuietHours {
		if _, err := ParseWindow(text); err != nil {
			return Errorf(Invalid, "invalid quiet hours %q", text).WithHint("specify days and times: daily 22:00-07:00, Sat-Sun 00:00-24:00")
		}
	}
	return nil
}

func (n *Notifier) checkAddress() error {
	if n.Kind == Email {
		if all, err := mail.ParseAddressList(n.Address); err != nil || len(all) == 0 {
			return Errorf(Invalid, "invalid email addresses %q", n.Address).WithHint("use a list like anna@example.com, ben@example.com")
		}
		return nil
	}
	u, err := url.Parse(n.Address)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
		return Errorf(Invalid, "the address of alert channel %s is not an http or https URL", n.Name).WithHint("copy the webhook URL from your chat app: https://hooks.slack.com/services/…")
	}
	if n.Kind == Ntfy && strings.Trim(u.Path, "/") == "" {
		return Errorf(Invalid, "the URL of alert channel %s has no topic", n.Name).WithHint("use https://ntfy.sh/TOPIC")
	}
	return nil
}

// RedactedAddress returns the address without the secret parts of its URL.
func (n *Notifier) RedactedAddress() string {
	if n.Kind == Email {
		return n.Address
	}
	u, err := url.Parse(n.Address)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host + "/…"
}

// IsQuietAt reports whether t is within the notifier's quiet hours.
func (n *Notifier) IsQuietAt(t time.Time) bool {
	zone, err := time.LoadLocation(n.TimeZone)
	if err != nil {
		zone = time.UTC
	}
	t = t.In(zone)
	return slices.ContainsFunc(n.QuietHours, func(text string) bool {
		w, err := ParseWindow(text)
		return err == nil && slices.ContainsFunc([]time.Time{t, t.AddDate(0, 0, -1)}, func(begin time.Time) bool {
			s, ok := w.spanOn(begin)
			return ok && !t.Before(s.From) && t.Before(s.To)
		})
	})
}

// Notice is the alert for one cause.
type Notice struct {
	Key      string    `json:"about"`              // identifies the notice, even when its text changes
	Subject  string    `json:"subject"`            // the server, cluster or account
	Headline string    `json:"headline,omitempty"` // "prod is down"; "" if the cause concerns no cluster
	Text     string    `json:"text"`               // the cause, in whole sentences
	Remedy   string    `json:"remedy,omitempty"`   // label of the first remedy
	Command  string    `json:"command,omitempty"`  // command line of the first remedy
	Page     string    `json:"page,omitempty"`     // path of the page that offers the remedy
	Urgent   bool      `json:"urgent,omitzero"`    // sent even in quiet hours
	Severity int64     `json:"grade,omitzero"`     // rises with each new alarm; the notice is then sent again
	Since    time.Time `json:"-"`
	Until    time.Time `json:"-"` // zero while it lasts

	// Alarms maps the problems that the notice has reported to the time they ended, in Unix seconds, or to 0 while they last.
	// It is empty if an earlier release stored the notice.
	Alarms map[string]int64 `json:"alarms,omitempty"`
}
