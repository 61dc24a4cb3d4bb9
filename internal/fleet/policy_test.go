package fleet_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The time is passed in; nothing here reads a clock.
func TestAPolicyKnowsItsNextWindow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why          string
		windows      []string
		freeze       []string
		now          string
		opens, shuts string // "" if there is none
	}{
		{"on Monday, it knows Saturday", []string{"Sat 02:00-06:00"}, nil, "2026-12-21T07:00:00Z", "2026-12-26T01:00:00Z", "2026-12-26T05:00:00Z"},
		{"it is open", []string{"Sat 02:00-06:00"}, nil, "2026-12-26T04:59:59Z", "2026-12-26T01:00:00Z", "2026-12-26T05:00:00Z"},
		{"it has just shut", []string{"Sat 02:00-06:00"}, nil, "2026-12-26T05:00:00Z", "2027-01-02T01:00:00Z", "2027-01-02T05:00:00Z"},
		{"over midnight, it began yesterday", []string{"Mon-Fri 22:00-04:00"}, nil, "2026-12-19T02:00:00Z", "2026-12-18T21:00:00Z", "2026-12-19T03:00:00Z"},
		{"the earlier one of two", []string{"Sun 02:00-06:00", "Sat 02:00-06:00"}, nil, "2026-12-21T07:00:00Z", "2026-12-26T01:00:00Z", "2026-12-26T05:00:00Z"},
		{"frozen days are left out", []string{"Sat 02:00-06:00"}, []string{"2026-12-20..2027-01-06"}, "2026-12-21T07:00:00Z", "2027-01-09T01:00:00Z", "2027-01-09T05:00:00Z"},
		{"a frozen day begins at midnight", []string{"Wed 22:00-04:00"}, []string{"2026-12-24"}, "2026-12-21T07:00:00Z", "2026-12-23T21:00:00Z", "2026-12-23T23:00:00Z"},
		{"a frozen day ends at midnight", []string{"Thu 22:00-04:00"}, []string{"2026-12-24"}, "2026-12-21T07:00:00Z", "2026-12-24T23:00:00Z", "2026-12-25T03:00:00Z"},
		{"in summer", []string{"Sat 02:00-06:00"}, nil, "2026-07-01T00:00:00Z", "2026-07-04T00:00:00Z", "2026-07-04T04:00:00Z"},
		{"clocks go forward in it: one hour less", []string{"Sun 01:00-06:00"}, nil, "2027-03-26T00:00:00Z", "2027-03-28T00:00:00Z", "2027-03-28T04:00:00Z"},
		{"clocks skip its beginning", []string{"Sun 02:30-06:00"}, nil, "2027-03-26T00:00:00Z", "2027-03-28T01:30:00Z", "2027-03-28T04:00:00Z"},
		{"clocks skip all of it", []string{"Sun 02:00-03:00"}, nil, "2027-03-26T00:00:00Z", "2027-04-04T00:00:00Z", "2027-04-04T01:00:00Z"},
		{"clocks go back in it: one hour more", []string{"Sun 01:00-06:00"}, nil, "2027-10-29T00:00:00Z", "2027-10-30T23:00:00Z", "2027-10-31T05:00:00Z"},
		{"frozen for ever", []string{"daily 02:00-06:00"}, []string{"2026-01-01..2036-01-01"}, "2026-12-21T07:00:00Z", "", ""},
	} {
		now, err := time.Parse(time.RFC3339, c.now)
		if err != nil {
			t.Fatal(err)
		}
		p := fleet.Policy{Channel: fleet.PatchChannel, Windows: c.windows, TimeZone: "Europe/Berlin", Freeze: c.freeze}
		if err := p.Validate(); err != nil {
			t.Errorf("%s: %v", c.why, err)
		}
		s, found := p.NextWindow(now)
		opens, shuts := s.From.UTC().Format(time.RFC3339), s.To.UTC().Format(time.RFC3339)
		if found != (c.opens != "") || found && (opens != c.opens || shuts != c.shuts) {
			t.Errorf("%s: from %s to %s, want %s to %s", c.why, opens, shuts, c.opens, c.shuts)
		}
	}
}

func TestAMalformedPolicyIsRejected(t *testing.T) {
	t.Parallel()
	for text, change := range map[string]func(*fleet.Policy){
		"unknown release channel":    func(p *fleet.Policy) { p.Channel = "nightly" },
		"has no maintenance":         func(p *fleet.Policy) { p.Channel, p.Apply, p.Windows = fleet.NoChannel, true, nil },
		"unknown time zone":          func(p *fleet.Policy) { p.TimeZone = "Berlin" },
		"no maintenance window":      func(p *fleet.Policy) { p.Windows = nil },
		"invalid format":             func(p *fleet.Policy) { p.Windows = []string{"at night"} },
		"unknown day":                func(p *fleet.Policy) { p.Windows = []string{"Som 02:00-04:00"} },
		"invalid time":               func(p *fleet.Policy) { p.Windows = []string{"Sat 02:00-25:00"} },
		"start and end are the same": func(p *fleet.Policy) { p.Windows = []string{"Sat 02:00-02:00"} },
		"is not a date":              func(p *fleet.Policy) { p.Freeze = []string{"Christmas"} },
		"ends before it begins":      func(p *fleet.Policy) { p.Freeze = []string{"2027-01-06..2026-12-20"} },
		"but no canary":              func(p *fleet.Policy) { p.Soak = time.Hour },
		"unknown role":               func(p *fleet.Policy) { p.Canary = "role=boss" },
	} {
		p := fleet.Policy{Channel: fleet.MinorChannel, Windows: []string{"Sat 02:00-06:00"}, TimeZone: "Europe/Berlin"}
		change(&p)
		wantInvalid(t, p.Validate(), text)
	}
}
