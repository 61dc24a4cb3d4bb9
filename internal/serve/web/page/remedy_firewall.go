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
		return Option{"/clusters", "View clusters"}
	case slices.Contains(remedy.Args, "off"):
		return Option{address + "/off", "Disable firewall…"}
	case !slices.Contains(remedy.Args, "on"):
		return Option{address, "View firewall"}
	}
	return Option{WithQuery(address+"/on", parseFlags(remedy.Args)), "Configure firewall…"}
}

// parseFlags returns the flags of a command by name. A flag without a value is "true".
func parseFlags(args []string) url.Values {
	query := url.Values{}
	for i, arg := range args {
		flag, isFlag := strings.CutPrefix(arg, "--")
		name, value, hasValue := strings.Cut(flag, "=")
		name = strings.TrimSuffix(name, "-cidr") // the form's fields have the names of the API
		switch {
		case !isFlag:
		case hasValue:
			query.Add(name, strings.Trim(value, `'"`))
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "--"):
			query.Add(name, strings.Trim(args[i+1], `'"`))
		default:
			query.Add(name, "true")
		}
	}
	return query
}
