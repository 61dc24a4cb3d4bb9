package page

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// serverChoices returns a link for each server that an ambiguous name in err means. It leads to the requested page, with the
// server's ID in place of the name. A link cannot repeat a form, so after a POST it leads to the server's page.
func serverChoices(r *http.Request, err error) (links []Option) {
	ambiguity := fleet.AmbiguityOf(err)
	if ambiguity == nil {
		return nil
	}
	for _, s := range ambiguity.Servers {
		href, replaced := replaceServerName(r.URL, ambiguity.Name, s.ID)
		if !replaced || r.Method != http.MethodGet {
			href = "/servers/" + s.ID
		}
		links = append(links, Option{Value: href, Name: s.String()})
	}
	return links
}

// replaceServerName returns the address with id in place of name, and reports whether it had the name.
func replaceServerName(address *url.URL, name, id string) (href string, replaced bool) {
	segments, query := strings.Split(address.Path, "/"), address.Query()
	for i := 1; i < len(segments); i++ {
		if segments[i] == name && strings.TrimSuffix(segments[i-1], "s") == "server" {
			segments[i], replaced = id, true
		}
	}
	for _, values := range query {
		for i, value := range values {
			words := strings.Split(strings.TrimSpace(value), ",")
			if j := slices.Index(words, name); j >= 0 {
				words[j], replaced = id, true
				values[i] = strings.Join(words, ",")
			}
		}
	}
	return (&url.URL{Path: strings.Join(segments, "/"), RawQuery: query.Encode()}).String(), replaced
}

// RequestNotice is like ErrorNotice, and offers the servers to choose from if a name means several.
func RequestNotice(r *http.Request, err error) Notice {
	n := ErrorNotice(err)
	if n.Choices = serverChoices(r, err); len(n.Choices) > 0 {
		n.Text, n.Hint = fmt.Sprintf("%s matches more than one server", Quote(fleet.AmbiguityOf(err).Name)), ""
	}
	return n
}

// CheckServerConfirmation is like CheckConfirmation, and accepts every way to name the server.
func CheckServerConfirmation(r *http.Request, what string, s fleet.Server) error {
	if s.Matches(strings.TrimSpace(r.PostFormValue("confirm"))) {
		return nil
	}
	return CheckConfirmation(r, what, s.Name)
}
