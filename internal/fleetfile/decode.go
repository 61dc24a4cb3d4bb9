package fleetfile

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Decode converts a file as an editor or shell saved it to UTF-8 with LF line ends. The error is Problems.
func Decode(name string, raw []byte) (client.File, error) {
	text := string(raw)
	if order := utf16Order(raw); order != nil {
		units := make([]uint16, len(raw)/2)
		for i := range units {
			units[i] = order.Uint16(raw[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	text = normalizeLineEnds(text)

	refuse := func(offset int, err *fleet.Error) (client.File, error) {
		return client.File{}, Problems{{Position{name, 1 + strings.Count(text[:offset], "\n")}, err.WithHint("save the file as text in UTF-8")}}
	}
	if i := strings.IndexByte(text, 0); i >= 0 {
		return refuse(i, fleet.Errorf(fleet.Invalid, "this is a binary file, not YAML"))
	}
	for i, r := range text {
		if r == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError)) {
			return refuse(i, fleet.Errorf(fleet.Invalid, "this line is not UTF-8; it may be Latin-1"))
		}
	}
	return client.File{Name: name, Text: text}, nil
}

// utf16Order returns the byte order that the file's byte order mark states, or nil if the file is not UTF-16.
func utf16Order(raw []byte) binary.ByteOrder {
	switch {
	case len(raw)%2 != 0:
		return nil
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		return binary.BigEndian
	}
	return nil
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// normalizeLineEnds returns text with LF line ends and without a byte order mark.
func normalizeLineEnds(text string) string {
	return lineEnds.Replace(strings.TrimPrefix(text, "\ufeff"))
}
