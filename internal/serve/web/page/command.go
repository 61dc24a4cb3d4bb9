package page

import (
	"cmp"
	"net/url"
	"strings"
)

// Command is the CLI and REST equivalent of an action on a page.
type Command struct {
	Label string // e.g. "Install Talos on it"
	CLI   string // shell-quoted arguments of talos-manager; "" if none
	API   string // method, path and body, e.g. `POST /api/v1/servers/ID/install {"wipe": true}`; "" if none
}

// ShellQuote quotes word, if necessary, so that a shell reads it as one argument.
func ShellQuote(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:@,+=%", r)
	}
	if word != "" && strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// renamedFlags maps the query parameters whose CLI flag has another name.
var renamedFlags = map[string]string{"person": "user", "way": "source"}

// FilteredListCommands returns the commands that list the same rows as a filtered page. In each filter option, Value is the parameter's
// name and Name is its value.
func FilteredListCommands(label, cli, api string, filter ...Option) []Command {
	q := url.Values{}
	for _, f := range filter {
		if f.Name != "" {
			cli += " --" + cmp.Or(renamedFlags[f.Value], f.Value) + " " + ShellQuote(f.Name)
			q.Set(f.Value, f.Name)
		}
	}
	if len(q) > 0 {
		api += "?" + q.Encode()
	}
	return []Command{{Label: label, CLI: cli, API: api}}
}
