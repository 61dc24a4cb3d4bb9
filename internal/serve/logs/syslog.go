package logs

import (
	"fmt"
	"strings"
)

// formatSyslogFramed formats a line for syslog over TCP, prefixed with its length (RFC 6587, section 3.4.1).
func formatSyslogFramed(l Line) string {
	text := formatSyslog(l)
	return fmt.Sprintf("%d %s", len(text), text)
}

// severities maps levels to syslog severities (RFC 5424, section 6.2.1).
var severities = map[string]int{"debug": 7, "info": 6, "": 6, "warn": 4, "error": 3}

// formatSyslog formats a line as an RFC 5424 message.
func formatSyslog(l Line) string {
	severity, known := severities[l.Level]
	if !known {
		severity = 2
	}
	facility := 3 // system daemons
	if l.Service == "kernel" {
		facility = 0
		if strings.Contains(l.Fields, `"facility":"user"`) {
			facility = 1
		}
	}
	_, host := SplitNodeKey(l.Node)
	text := l.Text
	if l.Fields != "" && l.Service != "kernel" {
		text += " " + l.Fields
	}
	return fmt.Sprintf("<%d>1 %s %s %s - - - %s", 8*facility+severity, l.At.UTC().Format("2006-01-02T15:04:05.000000Z"), syslogHeaderField(host, 255), syslogHeaderField(l.Service, 48), text)
}

// syslogHeaderField makes text valid as a field of a syslog header.
func syslogHeaderField(text string, maxLen int) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, text)
	if text == "" {
		return "-"
	}
	return text[:min(len(text), maxLen)]
}
