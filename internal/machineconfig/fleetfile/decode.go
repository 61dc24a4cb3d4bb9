package fleetfile

import (
	"strings"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// Decode converts a file as an editor or shell saved it to UTF-8 with LF line ends. The error is Problems.
func Decode(name string, raw []byte) (client.File, error) {
	text := normalizeLineEnds(string(incoming.ToUTF8(raw)))
	refuse := func(offset int, err *fleet.Error) (client.File, error) {
		return client.File{}, Problems{{Position{name, 1 + strings.Count(text[:offset], "\n")}, err.WithHint("save the file as UTF-8 text")}}
	}
	if i := strings.IndexByte(text, 0); i >= 0 {
		return refuse(i, invalid("this is a binary file, not YAML"))
	}
	for i, r := range text {
		if r == utf8.RuneError && !strings.HasPrefix(text[i:], string(utf8.RuneError)) {
			return refuse(i, invalid("this line is not UTF-8; it may be Latin-1"))
		}
	}
	return client.File{Name: name, Text: text}, nil
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// normalizeLineEnds returns text with LF line ends and without a byte order mark.
func normalizeLineEnds(text string) string {
	return lineEnds.Replace(strings.TrimPrefix(text, "\ufeff"))
}
