package talosnode

import (
	"net/url"
	"regexp"
	"strings"
)

// expandConfigURL replaces the variables in the query of a talos.config URL as Talos does (platform/metal/url): ${uuid},
// ${serial}, ${mac}, ${hostname} and ${code}, case-insensitively, and an empty "uuid=". If a variable has no value, Talos waits
// and then fetches with the text unchanged.
func expandConfigURL(raw string, values map[string]string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", err
	}
	query := u.Query()
	if !hasVariables(query) {
		return raw, nil
	}

	for key, list := range query {
		if key == "uuid" && (len(list) != 1 || strings.TrimSpace(list[0]) == "") {
			query.Set(key, values["uuid"])
			continue
		}
		for i, v := range list {
			for name, value := range values {
				if value != "" {
					v = variablePattern(name).ReplaceAllLiteralString(v, value)
				}
			}
			list[i] = v
		}
	}
	u.RawQuery = query.Encode()

	return u.String(), nil
}

func variablePattern(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)\$\{` + name + `\}`)
}

func hasVariables(query url.Values) bool {
	for key, list := range query {
		if key == "uuid" && (len(list) != 1 || strings.TrimSpace(list[0]) == "") {
			return true
		}
		for _, v := range list {
			for _, name := range []string{"uuid", "serial", "mac", "hostname", "code"} {
				if variablePattern(name).MatchString(v) {
					return true
				}
			}
		}
	}
	return false
}
