package progress

import (
	"bytes"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// On a terminal the status line is redrawn repeatedly. That must not disturb the permanent lines.
func TestTheStatusLineLeavesOtherLinesAlone(t *testing.T) {
	var out bytes.Buffer
	s := NewView(&out)
	s.isTerminal, s.columns = true, func() int { return 60 }
	at := time.Date(2026, 11, 20, 12, 0, 0, 0, time.Local)
	op := client.Operation{ID: "1", Server: &client.Ref{Name: "db-1"}, State: client.Running, Step: "write the image", UpdatedAt: at, CreatedAt: at, Progress: &client.Progress{Done: 1, Total: 4}}
	s.handleEvent("1", "db-1", client.Event{Operation: &op})
	s.handleEvent("1", "db-1", client.Event{Line: &client.LogLine{At: at, Level: "warn", Text: "slow"}})
	done := op
	done.State, done.FinishedAt = client.Succeeded, at.Add(3*time.Minute)
	s.handleEvent("1", "db-1", client.Event{Operation: &done})
	s.Close()
	var kept []string
	for line := range strings.SplitSeq(out.String(), "\n") {
		if i := strings.LastIndex(line, "\r\x1b[K"); i >= 0 {
			line = line[i+len("\r\x1b[K"):]
		}
		kept = append(kept, line)
	}

	if got, want := strings.Join(kept, "|"), "12:00:00  db-1  — write the image|12:00:00  db-1  warn: slow|12:00:00  db-1  succeeded after 3m|"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if !strings.Contains(out.String(), "1 of 1 in progress: db-1 write the image 25%") {
		t.Errorf("no changing line: %q", out.String())
	}
}

// The manager reads the log after the state, so a state may be from an earlier step than the last line.
func TestOnlyStepsThatDoSomethingAreListed(t *testing.T) {
	var out bytes.Buffer
	s := NewView(&out)
	state := func(step string, progress *client.Progress) {
		steps := []client.Step{{Name: "cordon"}, {Name: "write"}, {Name: "reboot"}, {Name: "boot"}}
		s.handleEvent("1", "", client.Event{Operation: &client.Operation{State: client.Running, Step: step, Steps: steps, Progress: progress}})
	}
	state("cordon", nil)
	state("write", &client.Progress{Done: 1})
	s.handleEvent("1", "", client.Event{Line: &client.LogLine{Step: "boot", Text: "it answers"}})
	state("write", &client.Progress{Done: 2})
	state("reboot", nil)
	got := regexp.MustCompile(`(?m)^\S+ +`).ReplaceAllString(out.String(), "")
	if want := "— write\n— boot\nit answers\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A waiting command reports a lost and a restored connection once each, however many operations it follows.
func TestAnOutageAndItsEndAreReportedOnce(t *testing.T) {
	var out bytes.Buffer
	s := NewView(&out)
	line := func(text string) client.Event { return client.Event{Line: &client.LogLine{Text: text}} }
	for _, id := range []string{"a", "b", "a"} {
		s.handleEvent(id, id, client.Event{Lost: errors.New("connection refused")})
	}
	s.handleEvent("a", "a", line("one"))
	s.handleEvent("b", "b", line("two"))
	s.handleEvent("a", "a", line("three"))
	text := out.String()
	if strings.Count(text, "connection to the manager lost") != 1 || strings.Count(text, "reconnected to the manager") != 1 || strings.Index(text, "manager; nothing") > strings.Index(text, "two") {
		t.Errorf("it says\n%s", text)
	}
}

func TestOnlyItsSerialNumberChoosesADiskWithData(t *testing.T) {
	q := client.Question{Answers: []string{"DATA", "BLANK"}, Disks: []client.AskedDisk{{Name: "DATA", Lost: true}, {Name: "BLANK"}}}
	for typed, want := range map[string]string{"1": "1", "2": "BLANK", "": "", "DATA": "DATA"} {
		if got := translateAnswer(q, typed); got != want {
			t.Errorf("%q became %q, want %q", typed, got, want)
		}
	}
}
