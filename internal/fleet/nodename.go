package fleet

import (
	"cmp"
	"regexp"
	"strings"
)

var invalidNameChars = regexp.MustCompile(`[^a-z0-9]+`)

// NodeName derives a valid node name from a server's name: db1.example.com becomes db1, and "Web server_7" becomes web-server-7.
func NodeName(server string) string {
	first, _, _ := strings.Cut(strings.ToLower(server), ".")
	if dnsLabel.MatchString(first) {
		return first
	}
	return fullNodeName(server)
}

// fullNodeName is like NodeName but keeps the domain: db1-example-com.
func fullNodeName(server string) string {
	name := strings.Trim(invalidNameChars.ReplaceAllString(strings.ToLower(server), "-"), "-")
	if name == "" {
		return "node"
	}
	return strings.TrimRight(name[:min(len(name), 60)], "-")
}

// DNSLabel returns any text as the name of a record, with room for a number.
func DNSLabel(text string) string {
	name := strings.Trim(invalidNameChars.ReplaceAllString(strings.ToLower(text), "-"), "-")
	return cmp.Or(strings.TrimRight(name[:min(len(name), 58)], "-"), "unnamed")
}

// NodeNameCandidates returns possible node names for a server, best first.
func NodeNameCandidates(server string) []string {
	return []string{NodeName(server), fullNodeName(server)}
}

// NodeNameWarning returns a warning if the node's name differs from the server's name at Hetzner, or else "". Source:
// hcloud-cloud-controller-manager, which finds a dedicated or cloud server by the name of its node.
func (s *Server) NodeNameWarning() string {
	name := s.Hostname()
	if !s.Assignment.Assigned() || name == s.Name || s.Provider == Manual {
		return ""
	}
	return "the node of " + s.Name + " is named " + name + ". Hetzner's cloud controller finds servers by node name: if the cluster uses it, rename the server to match: talos-manager server rename " + s.Ref() + " " + name
}
