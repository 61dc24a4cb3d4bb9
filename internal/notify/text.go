package notify

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// noticeGroup merges notices with the same text for several subjects, or for several nodes of one subject.
type noticeGroup struct {
	fleet.Notice
	key         string
	names       []string
	textsDiffer bool
}

// numericWordPattern matches the words that differ between nodes with the same problem: addresses, sizes and times.
var numericWordPattern = regexp.MustCompile(`\S*[0-9]\S*`)

// groupNotices merges similar notices and sorts the urgent groups first.
func groupNotices(all []fleet.Notice) (out []noticeGroup) {
	for _, n := range all {
		group := noticeGroup{Notice: n, key: n.Text, names: []string{n.Subject}}
		if n.Node != "" {
			group.Text, group.names = strings.TrimPrefix(n.Text, fleet.NodeMessagePrefix(n.Node)), []string{n.Node}
			group.key = fmt.Sprint(n.Subject, n.Urgent, numericWordPattern.ReplaceAllString(group.Text, "0"))
		}
		i := slices.IndexFunc(out, func(g noticeGroup) bool { return g.key == group.key })
		if i < 0 {
			out = append(out, group)
			continue
		}
		g := &out[i]
		if !slices.Contains(g.names, group.names[0]) {
			g.names = append(g.names, group.names[0])
		}
		g.textsDiffer = g.textsDiffer || g.Text != group.Text
		g.Urgent = g.Urgent || n.Urgent
		if n.Since.Before(g.Since) {
			g.Since = n.Since
		}
		if n.Until.After(g.Until) {
			g.Until = n.Until
		}
	}
	slices.SortStableFunc(out, func(a, b noticeGroup) int {
		switch {
		case a.Urgent == b.Urgent:
			return 0
		case a.Urgent:
			return -1
		}
		return 1
	})
	return out
}

const maxSubjects = 3

func (g noticeGroup) String() string {
	text := strings.Join(g.names[:min(maxSubjects, len(g.names))], ", ")
	if more := len(g.names) - maxSubjects; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	switch {
	case g.Node != "" && len(g.names) == 1:
		text = g.Subject + ": node " + text
	case g.Node != "":
		text = g.Subject + ": nodes " + text
	}
	text += ": " + g.Text
	if g.textsDiffer {
		text += ", or similar"
	}
	return text
}

const maxTitleBytes = 250

// Title returns a one-line summary.
func (m Message) Title() string { return truncate(m.fullTitle(), maxTitleBytes) }

func (m Message) fullTitle() string {
	begun, resolved := groupNotices(m.Begun), groupNotices(m.Resolved)
	switch {
	case m.Test:
		return "Talos Manager can reach you"
	case len(begun) == 1:
		return begun[0].String()
	case len(begun) > 1:
		return fmt.Sprintf("%d things need you: %s, …", len(begun), begun[0])
	case len(resolved) == 1:
		return "Over: " + resolved[0].String()
	}
	return fmt.Sprintf("Over: %d things that needed you", len(resolved))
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

// lines returns one sentence for each group of notices.
func (m Message) lines() (out []string) {
	if m.Test {
		return []string{"This is a test. You will be told what needs a person, and when it is over."}
	}
	for _, g := range groupNotices(m.Begun) {
		out = append(out, g.String())
	}
	for _, g := range groupNotices(m.Resolved) {
		lasted := ""
		if d := g.Until.Sub(g.Since); d >= time.Minute {
			lasted = ", after " + fleet.FormatDuration(d.Round(time.Minute))
		}
		out = append(out, "Over"+lasted+": "+g.String())
	}
	return out
}

// joinWithinLimit joins as many lines as fit in maxBytes, then the number omitted and footer.
func joinWithinLimit(lines []string, footer string, maxBytes int) string {
	for shown := min(len(lines), maxLines); ; shown-- {
		text := ""
		for _, l := range lines[:shown] {
			text += truncate(l, maxBytes/2) + "\n"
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
	if baseURL != "" {
		footer = "\n\n" + baseURL + m.linkPath()
	}
	return joinWithinLimit(m.lines(), footer, maxBytes)
}

// slackText formats the message in Slack's markup (api.slack.com/reference/surfaces/formatting).
func slackText(m Message, baseURL string) string {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	lines := m.lines()
	for i, l := range lines {
		lines[i] = escape.Replace(l)
	}
	footer := ""
	if baseURL != "" {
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
		Urgent  bool       `json:"urgent"`
		URL     string     `json:"url,omitempty"`
		Since   time.Time  `json:"since"`
		Until   *time.Time `json:"until,omitempty"`
	}
	items := []item{}
	add := func(state string, all []fleet.Notice) {
		for _, n := range all {
			i := item{ID: n.Key, State: state, Subject: n.Subject, Text: n.Text, Urgent: n.Urgent, Since: n.Since}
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
