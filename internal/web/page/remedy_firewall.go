package page

import (
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// firewallRemedyPage returns the link for the command "cluster firewall". The form gets the advised flags as its query.
func firewallRemedyPage(remedy fleet.Remedy) Option {
	address := "/clusters/" + url.PathEscape(remedy.Target) + "/firewall"
	switch {
	case remedy.Target == "":
		return Option{"/clusters", "To the clusters"}
	case slices.Contains(remedy.Args, "off"):
		return Option{address + "/off", "Switch off the firewall…"}
	case !slices.Contains(remedy.Args, "on"):
		return Option{address, "To the firewall"}
	}

	query := url.Values{}
	for i, arg := range remedy.Args {
		flag, isFlag := strings.CutPrefix(arg, "--")
		name, value, hasValue := strings.Cut(flag, "=")
		switch {
		case !isFlag:
		case hasValue:
			query.Add(name, strings.Trim(value, `'"`))
		case i+1 < len(remedy.Args) && !strings.HasPrefix(remedy.Args[i+1], "--"):
			query.Add(name, strings.Trim(remedy.Args[i+1], `'"`))
		default:
			query.Add(name, "true")
		}
	}
	return Option{WithQuery(address+"/on", query), "Set the firewall…"}
}
