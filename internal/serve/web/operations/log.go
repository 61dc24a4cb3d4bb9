package operations

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// logFilter selects and formats log lines. It is part of the URL.
type logFilter struct {
	Text, Level, Step string
	Elapsed           bool // show the time since the first line instead of the time of day
	NoWrap            bool
	AllLines          bool // ignore maxLogLines
}

func parseLogFilter(q url.Values) logFilter {
	return logFilter{Text: strings.TrimSpace(q.Get("log")), Level: q.Get("level"), Step: q.Get("step"), Elapsed: q.Get("times") == "elapsed", NoWrap: q.Get("wrap") == "no", AllLines: q.Get("lines") == "all"}
}

func (f logFilter) query() string {
	q := url.Values{}
	for name, value := range map[string]string{"log": f.Text, "level": f.Level, "step": f.Step} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.Elapsed {
		q.Set("times", "elapsed")
	}
	if f.NoWrap {
		q.Set("wrap", "no")
	}
	if f.AllLines {
		q.Set("lines", "all")
	}
	if len(q) == 0 {
		return ""
	}
	return "?" + q.Encode()
}

// maxLogLines keeps the page small. A roll-out logs two lines for each node.
const maxLogLines = 300

// tail returns the lines that the page contains.
func (f logFilter) tail(lines []fleet.LogLine) []fleet.LogLine {
	if f.AllLines {
		return lines
	}
	return lines[max(0, len(lines)-maxLogLines):]
}

// matches reports whether a line is shown. Keep it in sync with log.js.
func (f logFilter) matches(l fleet.LogLine) bool {
	return (f.Level == "" || l.Level == f.Level || f.Level == "warn" && l.Level == "error") && (f.Step == "" || l.Step == f.Step) &&
		strings.Contains(strings.ToLower(l.Text), strings.ToLower(f.Text))
}

func (f logFilter) formatTime(l, first fleet.LogLine) string {
	if f.Elapsed {
		return formatElapsed(l.At.Sub(first.At))
	}
	return page.FormatClock(l.At)
}

func (f logFilter) countMatches(lines []fleet.LogLine) int {
	n := 0
	for _, l := range lines {
		if f.matches(l) {
			n++
		}
	}
	return n
}

func levelOptions() []page.Option {
	return []page.Option{{Value: "", Name: "All lines"}, {Value: "warn", Name: "Warnings and errors"}, {Value: "error", Name: "Errors"}}
}

// stepOptions returns the steps that have log lines.
func stepOptions(lines []fleet.LogLine) []page.Option {
	all, seen := []page.Option{{Value: "", Name: "All steps"}}, map[string]bool{"": true}
	for _, l := range lines {
		if !seen[l.Step] {
			seen[l.Step] = true
			all = append(all, page.Option{Value: l.Step, Name: page.StepTitle(l.Step)})
		}
	}
	return all
}

// formatLineCount formats how many lines are shown. Keep it in sync with log.js.
func formatLineCount(shown, all int) string {
	if shown == all {
		return fleet.FormatCount(all, "line")
	}
	return fmt.Sprintf("%d of %s", shown, fleet.FormatCount(all, "line"))
}

// formatElapsed formats the time since the first line. Keep it in sync with log.js.
func formatElapsed(d time.Duration) string {
	d = max(0, d.Truncate(time.Second))
	if d < time.Hour {
		return fmt.Sprintf("+%02d:%02d", int(d.Minutes()), int(d.Seconds())%60)
	}
	return fmt.Sprintf("+%d:%02d:%02d", int(d.Hours()), int(d.Minutes())%60, int(d.Seconds())%60)
}

// DownloadLog serves an operation's log as a file.
func (s *Site) DownloadLog(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Store.Operation(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	lines, err := s.Store.OperationLog(r.Context(), op.ID, 0, 0)
	if err != nil {
		return err
	}

	var out strings.Builder
	for _, l := range lines {
		out.WriteString(l.At.UTC().Format(time.RFC3339) + " " + l.Level + " [" + l.Step + "] " + l.Text + "\n")
	}
	page.ServeDownload(w, "text/plain; charset=utf-8", op.Kind+"-"+op.ID+".log", []byte(out.String()))
	return nil
}
