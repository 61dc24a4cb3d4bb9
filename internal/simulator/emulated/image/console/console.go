// Package console defines the events that a test image's init writes to the serial line. Each event is one line, interleaved
// with output from the kernel, the firmware and the boot loaders.
package console

import (
	"encoding/json"
	"strings"
)

// Event names. Each comment lists the fields that the event sets.
const (
	Started     = "started"     // Text: the kernel command line
	Layer       = "layer"       // Text: "IMAGE NAME VERSION" of a mounted system extension; the lowest layer comes first
	Files       = "files"       // Values: "MODE UID:GID" by path in the stacked layers, followed by a file's SHA-256 or a link's target
	Identity    = "identity"    // UUID, Serial, MAC: from SMBIOS and the network card
	Meta        = "meta"        // Disk, Values: the content of META
	Network     = "network"     // Values: the address by interface
	Waiting     = "waiting"     // Text: what the init waits for
	Refused     = "refused"     // URL, Status, Text: a response without a config
	Config      = "config"      // URL, Status, Bytes, SHA256, Text: the config arrived; Text is its beginning
	Maintenance = "maintenance" // Text: certificate fingerprint of the maintenance API, which is now listening
	Applied     = "applied"     // Bytes, SHA256, Text: the config arrived through the maintenance API
	Failed      = "failed"      // Text: why the init gave up
)

// Event is one line of the init's output.
type Event struct {
	Name   string            `json:"event"`
	Text   string            `json:"text,omitempty"`
	UUID   string            `json:"uuid,omitempty"`
	Serial string            `json:"serial,omitempty"`
	MAC    string            `json:"mac,omitempty"`
	Disk   string            `json:"disk,omitempty"`
	Values map[string]string `json:"values,omitempty"`
	URL    string            `json:"url,omitempty"`
	Status int               `json:"status,omitempty"`
	Bytes  int               `json:"bytes,omitempty"`
	SHA256 string            `json:"sha256,omitempty"`
}

// EventPrefix starts an event. Anything before it on the line is other programs' output.
const EventPrefix = "@init "

// String formats the event as a line. It starts with a newline, because another program's line may be unfinished.
func (e Event) String() string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(e) // cannot fail for strings and numbers
	return "\n" + EventPrefix + b.String()
}

// Parse returns the events in serial output. It ignores an incomplete last line.
func Parse(text string) []Event {
	var all []Event
	for line := range strings.Lines(text) {
		_, rest, ok := strings.Cut(line, EventPrefix)
		if !ok || !strings.HasSuffix(line, "\n") {
			continue
		}
		var e Event
		if json.Unmarshal([]byte(strings.TrimSpace(rest)), &e) == nil {
			all = append(all, e)
		}
	}
	return all
}

// Last returns the latest event with the given name.
func Last(text, name string) (Event, bool) {
	all := Parse(text)
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].Name == name {
			return all[i], true
		}
	}
	return Event{}, false
}
