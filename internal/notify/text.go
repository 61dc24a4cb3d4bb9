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

// group are notices that say the same of several subjects, or of several nodes of one.
type group struct {
	fleet.Notice
	alike string
	who   []string
	vary  bool // their texts differ a little
}

// particular is what differs between nodes that have the same trouble: addresses, sizes, times.
var particular = regexp.MustCompile(`\S*[0-9]\S*`)

// groups puts together what is alike, the urgent first.
func groups(all []fleet.Notice) (out []group) {
	for _, n := range all {
		one := group{Notice: n, alike: n.Text, who: []string{n.Subject}}
		if n.Node != "" {
			one.Text, one.who = strings.TrimPrefix(n.Text, fleet.NodePrefix(n.Node)), []string{n.Node}
			one.alike = fmt.Sprint(n.Subject, n.Urgent, particular.ReplaceAllString(one.Text, "0"))
		}
		i := slices.IndexFunc(out, func(g group) bool { return g.alike == one.alike })
		if i < 0 {
			out = append(out, one)
			continue
		}
		g := &out[i]
		if !slices.Contains(g.who, one.who[0]) {
			g.who = append(g.who, one.who[0])
		}
		g.vary = g.vary || g.Text != one.Text
		g.Urgent = g.Urgent || n.Urgent
		if n.Since.Before(g.Since) {
			g.Since = n.Since
		}
		if n.Until.After(g.Until) {
			g.Until = n.Until
		}
	}
	slices.SortStableFunc(out, func(a, b group) int {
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

const subjectsShown = 3

func (g group) String() string {
	text := strings.Join(g.who[:min(subjectsShown, len(g.who))], ", ")
	if more := len(g.who) - subjectsShown; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	switch {
	case g.Node != "" && len(g.who) == 1:
		text = g.Subject + ": node " + text
	case g.Node != "":
		text = g.Subject + ": nodes " + text
	}
	text += ": " + g.Text
	if g.vary {
		text += ", or similar"
	}
	return text
}

const mostOfTitle = 250

// Title is the message in one line.
func (m Message) Title() string { return cut(m.title(), mostOfTitle) }

func (m Message) title() string {
	begun, over := groups(m.Begun), groups(m.Over)
	switch {
	case m.Test:
		return "Talos Manager can reach you"
	case len(begun) == 1:
		return begun[0].String()
	case len(begun) > 1:
		return fmt.Sprintf("%d things need you: %s, …", len(begun), begun[0])
	case len(over) == 1:
		return "Over: " + over[0].String()
	}
	return fmt.Sprintf("Over: %d things that needed you", len(over))
}

func (m Message) urgent() bool {
	return slices.ContainsFunc(m.Begun, func(n fleet.Notice) bool { return n.Urgent })
}

// page is the one that says more: of all notices, or the first page.
func (m Message) page() string {
	all := slices.Concat(m.Begun, m.Over)
	if len(all) == 0 || slices.ContainsFunc(all, func(n fleet.Notice) bool { return n.Page != all[0].Page }) {
		return "/"
	}
	return cmp.Or(all[0].Page, "/")
}

const (
	// linesShown is how many lines a message has; the first page has all.
	linesShown = 20
	// A longer message is refused by Discord (2,000 characters), or not shown whole by Slack; ntfy makes a file of it. Both in bytes.
	mostOfChat = 2000
	mostOfNtfy = 4096
)

// lines are what a message says, a sentence each.
func (m Message) lines() (out []string) {
	if m.Test {
		return []string{"This is a test. You will be told what needs a person, and when it is over."}
	}
	for _, g := range groups(m.Begun) {
		out = append(out, g.String())
	}
	for _, g := range groups(m.Over) {
		lasted := ""
		if d := g.Until.Sub(g.Since); d >= time.Minute {
			lasted = ", after " + fleet.FormatDuration(d.Round(time.Minute))
		}
		out = append(out, "Over"+lasted+": "+g.String())
	}
	return out
}

// fit puts lines above an end, as many as there is room for, and says how many are left out.
func fit(lines []string, end string, most int) string {
	for shown := min(len(lines), linesShown); ; shown-- {
		text := ""
		for _, l := range lines[:shown] {
			text += cut(l, most/2) + "\n"
		}
		if more := len(lines) - shown; more > 0 {
			text += fmt.Sprintf("And %d more.\n", more)
		}
		if text = strings.TrimSuffix(text, "\n") + end; shown == 1 || len(text) <= most {
			return text
		}
	}
}

// cut shortens a text to so many bytes, between two words if it can.
func cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	text = text[:most-len("…")]
	if i := strings.LastIndexByte(text, ' '); i > most/2 {
		text = text[:i]
	}
	return strings.ToValidUTF8(text, "") + "…"
}

// text is the message for people, of so many bytes at most; base is the address of this program, "" for no link.
func (m Message) text(base string, most int) string {
	end := ""
	if base != "" {
		end = "\n\n" + base + m.page()
	}
	return fit(m.lines(), end, most)
}

// slackText is the message with Slack's marks (api.slack.com/reference/surfaces/formatting).
func slackText(m Message, base string) string {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	lines := m.lines()
	for i, l := range lines {
		lines[i] = escape.Replace(l)
	}
	end := ""
	if base != "" {
		end = "\n<" + base + m.page() + "|Open Talos Manager>"
	}
	return fit(lines, end, mostOfChat)
}

// document is the message for programs.
func (m Message) document(base string) any {
	type item struct {
		ID      string     `json:"id"` // the same when it is over, and if a message comes twice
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
			if base != "" {
				i.URL = base + n.Page
			}
			if !n.Until.IsZero() {
				i.Until = &n.Until
			}
			items = append(items, i)
		}
	}
	add("begun", m.Begun)
	add("over", m.Over)
	return map[string]any{"title": m.Title(), "text": m.text(base, math.MaxInt), "urgent": m.urgent(), "test": m.Test, "items": items}
}
