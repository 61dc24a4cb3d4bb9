package notify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// sortUrgentFirst returns a sorted copy of the notices.
func sortUrgentFirst(all []fleet.Notice) []fleet.Notice {
	urgent := slices.DeleteFunc(slices.Clone(all), func(n fleet.Notice) bool { return !n.Urgent })
	return append(urgent, slices.DeleteFunc(slices.Clone(all), func(n fleet.Notice) bool { return n.Urgent })...)
}

// describeBegun returns a notice without its remedy: "prod is down: cp-2 and cp-3 have been off since 03:02 UTC."
func describeBegun(n fleet.Notice) string {
	if n.Headline == "" {
		return withSubject(n)
	}
	return n.Headline + ": " + n.Text
}

// withSubject returns a notice's text, after its subject unless the text names it.
func withSubject(n fleet.Notice) string {
	if n.Subject == "" || strings.Contains(" "+n.Text, " "+n.Subject+" ") {
		return n.Text
	}
	return n.Subject + ": " + n.Text
}

const maxTitleBytes = 250

// Title returns a one-line summary.
func (m Message) Title() string { return truncate(m.fullTitle(), maxTitleBytes) }

func (m Message) fullTitle() string {
	begun, resolved := sortUrgentFirst(m.Begun), m.Resolved
	switch {
	case m.Test:
		return "Talos Manager test alert"
	case len(begun) == 1:
		return describeBegun(begun[0])
	case len(begun) > 1:
		return fmt.Sprintf("%d alerts. %s", len(begun), describeBegun(begun[0]))
	case len(resolved) == 1:
		return "Resolved: " + withSubject(resolved[0])
	}
	return fmt.Sprintf("Resolved: %d alerts", len(resolved))
}

func (m Message) isUrgent() bool {
	return slices.ContainsFunc(m.Begun, func(n fleet.Notice) bool { return n.Urgent })
}

// linkPath returns the page that all notices share, or the overview.
func (m Message) linkPath() string {
	all := slices.Concat(m.Begun, m.Resolved)
	if len(all) == 0 || slices.ContainsFunc(all, func(n fleet.Notice) bool { return n.Page != all[0].Page }) {
		return "/"
	}
	return cmp.Or(all[0].Page, "/")
}

const (
	// maxLines limits a message. The overview page shows everything.
	maxLines = 20
	// Discord rejects more than 2,000 characters, and Slack collapses long messages. ntfy turns a longer message into a file.
	maxChatBytes = 2000
	maxNtfyBytes = 4096
)

// line is one notice of a message. A long text is truncated, but never the remedy.
type line struct{ text, remedy string }

// lines returns a line for each notice. formatRemedy formats the remedy of a notice that has begun.
func (m Message) lines(formatRemedy func(fleet.Notice) string) (out []line) {
	if m.Test {
		return []line{{text: "This is a test. You will be notified when a problem needs attention, and when it is resolved."}}
	}
	for _, n := range sortUrgentFirst(m.Begun) {
		l := line{text: describeBegun(n)}
		if n.Remedy != "" {
			l.remedy = " " + formatRemedy(n)
		}
		out = append(out, l)
	}
	for _, n := range sortUrgentFirst(m.Resolved) {
		lasted := ""
		if d := n.Until.Sub(n.Since); d >= time.Minute {
			lasted = " after " + fleet.FormatDuration(d.Round(time.Minute))
		}
		out = append(out, line{text: "Resolved" + lasted + ": " + withSubject(n)})
	}
	return out
}

// needsFooter reports whether a message needs a link besides the remedy of its only notice.
func (m Message) needsFooter(baseURL string) bool {
	return baseURL != "" && (len(m.Begun) != 1 || len(m.Resolved) > 0 || m.Begun[0].Remedy == "")
}

// maxCommandBytes limits a command in a message. It may name hundreds of servers.
const maxCommandBytes = 300

// plainRemedy formats a remedy with the link to its page or, without baseURL, with its command.
func plainRemedy(n fleet.Notice, baseURL string) string {
	switch {
	case baseURL != "":
		return n.Remedy + ": " + baseURL + n.Page
	case len(n.Command) > maxCommandBytes: // a truncated command would be wrong
		return n.Remedy + "."
	}
	return n.Remedy + ": " + n.Command
}

// joinWithinLimit joins as many lines as fit in maxBytes, then the number omitted and footer.
func joinWithinLimit(lines []line, footer string, maxBytes int) string {
	for shown := min(len(lines), maxLines); ; shown-- {
		text := ""
		for _, l := range lines[:shown] {
			text += truncate(l.text, maxBytes/2) + l.remedy + "\n"
		}
		if more := len(lines) - shown; more > 0 {
			text += fmt.Sprintf("And %d more.\n", more)
		}
		if text = strings.TrimSuffix(text, "\n") + footer; shown == 1 || len(text) <= maxBytes {
			return text
		}
	}
}

// truncate shortens text to maxBytes, at a space if possible.
func truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	text = text[:maxBytes-len("…")]
	if i := strings.LastIndexByte(text, ' '); i > maxBytes/2 {
		text = text[:i]
	}
	return strings.ToValidUTF8(text, "") + "…"
}

// plainText formats the message in at most maxBytes. baseURL is this program's URL, or "" for no link.
func (m Message) plainText(baseURL string, maxBytes int) string {
	footer := ""
	if m.needsFooter(baseURL) {
		footer = "\n\n" + baseURL + m.linkPath()
	}
	return joinWithinLimit(m.lines(func(n fleet.Notice) string { return plainRemedy(n, baseURL) }), footer, maxBytes)
}

// slackText formats the message in Slack's markup (api.slack.com/reference/surfaces/formatting).
func slackText(m Message, baseURL string) string {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	lines := m.lines(func(n fleet.Notice) string {
		if baseURL == "" {
			return escape.Replace(plainRemedy(n, ""))
		}
		return "<" + baseURL + n.Page + "|" + escape.Replace(n.Remedy) + ">"
	})
	// Mattermost and Discord also interpret @everyone and [text](URL). Slack would show a backslash, so a zero-width space breaks them.
	breakMarkup := strings.NewReplacer("@", "@\u200b", "](", "]\u200b(")
	for i, l := range lines {
		lines[i].text = breakMarkup.Replace(escape.Replace(l.text))
	}
	footer := ""
	if m.needsFooter(baseURL) {
		footer = "\n<" + baseURL + m.linkPath() + "|Open Talos Manager>"
	}
	return joinWithinLimit(lines, footer, maxChatBytes)
}

func (m Message) webhookPayload(baseURL string) any {
	type item struct {
		ID      string     `json:"id"` // stable across resolution and duplicate deliveries
		State   string     `json:"state"`
		Subject string     `json:"subject"`
		Text    string     `json:"text"`
		Remedy  string     `json:"remedy,omitempty"`
		Command string     `json:"command,omitempty"`
		Urgent  bool       `json:"urgent"`
		URL     string     `json:"url,omitempty"`
		Since   time.Time  `json:"since"`
		Until   *time.Time `json:"until,omitempty"`
	}
	items := []item{}
	add := func(state string, all []fleet.Notice) {
		for _, n := range all {
			i := item{ID: n.Key, State: state, Subject: n.Subject, Text: n.Text, Remedy: n.Remedy, Command: n.Command, Urgent: n.Urgent, Since: n.Since}
			if baseURL != "" {
				i.URL = baseURL + n.Page
			}
			if !n.Until.IsZero() {
				i.Until = &n.Until
			}
			items = append(items, i)
		}
	}
	add("begun", m.Begun)
	add("over", m.Resolved)
	return map[string]any{"title": m.Title(), "text": m.plainText(baseURL, math.MaxInt), "urgent": m.isUrgent(), "test": m.Test, "items": items}
}
