package settings

import (
	"net/http"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type notifiersData struct {
	All   []fleet.Notifier
	Files page.FileParts
}

func (s *Site) LoadNotifiersPage(r *http.Request) (page.View, error) {
	all, err := s.Store.Notifiers(r.Context())
	if err != nil {
		return page.View{}, err
	}
	d := notifiersData{All: all}
	d.Files, err = s.Store.FilePartsOfKind(r.Context(), "Notifier")
	return page.View{
		Title: "Alert channels", Section: "/settings", Crumbs: []page.Crumb{{Name: "Settings", Href: "/settings"}}, Address: "/notifiers",
		Body:  func([]fleet.LogLine) templ.Component { return notifiersPage(d) },
		Parts: []page.Part{page.NewPart("notifiers", d, notifierList)}, ReloadOn: page.MatchTables("notifiers"),
		Sheet: func() (page.Sheet, error) {
			out := page.Sheet{Name: "notifiers", Title: "alert channels", Columns: []string{"name", "kind", "address", "quiet", "time zone", "problem"}}
			for _, n := range all {
				out.Rows = append(out.Rows, []string{n.Name, string(n.Kind), n.RedactedAddress(), strings.Join(n.QuietHours, ", "), n.TimeZone, n.Problem})
			}
			return out, nil
		},
		Commands: []page.Command{
			{Label: "List the alert channels", CLI: "alert-channel list", API: "GET /api/v1/notifiers"},
			{Label: "Add an alert channel", CLI: "alert-channel add NAME --kind slack --address-stdin < address", API: `POST /api/v1/notifiers {"name": "NAME", "kind": "slack", "address": "…"}`},
			{Label: "Update an alert channel", CLI: "alert-channel update NAME --quiet 'daily 22:00-07:00'", API: `PATCH /api/v1/notifiers/NAME {"quiet": ["daily 22:00-07:00"]}`},
			{Label: "Send a test message", CLI: "alert-channel test NAME", API: "POST /api/v1/notifiers/NAME/test"},
			{Label: "Remove an alert channel", CLI: "alert-channel remove NAME", API: "DELETE /api/v1/notifiers/NAME"},
		},
	}, err
}

func notifierKindOptions() []page.Option {
	return []page.Option{
		{Value: string(fleet.Slack), Name: "Slack, Mattermost, Rocket.Chat, Discord"},
		{Value: string(fleet.Email), Name: "Email"},
		{Value: string(fleet.Ntfy), Name: "ntfy"},
		{Value: string(fleet.Webhook), Name: "JSON webhook"},
	}
}

func notifierKindLabel(kind fleet.NotifierKind) string {
	return map[fleet.NotifierKind]string{fleet.Slack: "Slack-compatible", fleet.Email: "Email", fleet.Ntfy: "ntfy", fleet.Webhook: "Webhook"}[kind]
}

// describeSchedule describes which messages a notifier gets and when.
func describeSchedule(n fleet.Notifier) string {
	zone := n.TimeZone
	if zone == "" {
		zone = "UTC"
	}
	switch {
	case n.UrgentOnly:
		return "Urgent alerts only"
	case len(n.QuietHours) > 0:
		return "All alerts; urgent only during " + strings.Join(n.QuietHours, ", ") + " (" + zone + ")"
	}
	return "All alerts"
}

// AddNotifier sends a test message and stores the notifier if it is accepted.
func (s *Site) AddNotifier(w http.ResponseWriter, r *http.Request) error {
	settings, err := field.ReadForm[client.NewNotifier](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	n, err := s.Manager.AddNotifier(r.Context(), access.Actor(r.Context()), settings)
	if err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	return s.RedirectDone(w, r, "/notifiers", n.Name+" accepted a test message, and now receives alerts")
}

// UpdateNotifier updates a notifier. An empty address field keeps the current address.
func (s *Site) UpdateNotifier(w http.ResponseWriter, r *http.Request) error {
	settings, err := field.ReadForm[client.NewNotifier](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	change := field.Convert[client.NotifierUpdate](settings) // sets every field: browsers omit an unchecked box
	if settings.Address == "" {
		change.Address = nil
	}
	n, err := s.Manager.ChangeNotifier(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	return s.RedirectDone(w, r, "/notifiers", n.Name+" was updated")
}

// TestNotifier sends a test message.
func (s *Site) TestNotifier(w http.ResponseWriter, r *http.Request) error {
	n, err := s.Manager.TestNotifier(r.Context(), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	return s.RedirectDone(w, r, "/notifiers", n.Name+" accepted a test message at "+time.Now().UTC().Format("15:04:05")+" UTC")
}

func (s *Site) RemoveNotifier(w http.ResponseWriter, r *http.Request) error {
	if err := s.Manager.RemoveNotifier(r.Context(), access.Actor(r.Context()), r.PathValue("ref")); err != nil {
		return s.RejectForm(w, r, s.LoadNotifiersPage, err)
	}
	return s.RedirectDone(w, r, "/notifiers", "Removed")
}
