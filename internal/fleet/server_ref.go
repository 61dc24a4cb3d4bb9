package fleet

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// ShortIDLength is the least number of characters of a short ID. A short ID is the end or the beginning of an ID. The end tells
// more: servers of one sync have the same beginning.
const ShortIDLength = 6

var (
	shortIDPattern = regexp.MustCompile(fmt.Sprintf(`^[0-9a-v]{%d,19}$`, ShortIDLength))
	plainName      = regexp.MustCompile(`^\w[\w.-]*$`)
)

// IsShortID reports whether text has the format of a short ID.
func IsShortID(text string) bool { return shortIDPattern.MatchString(text) }

// CanonicalAddress returns the usual spelling of an IP address, or "" if text is none. IPv6 may be in brackets.
func CanonicalAddress(text string) string {
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	if !strings.ContainsAny(text, ".:") {
		return ""
	}
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return ""
	}
	return ip.Unmap().String()
}

// Ref returns the word for s in commands: its name, or its ID if the name may mean another server or a shell would change it.
func (s Server) Ref() string {
	if s.ID != "" && (s.NameShared || !plainName.MatchString(s.Name) || CanonicalAddress(s.Name) != "") {
		return s.ID
	}
	return s.Name
}

// Matches reports whether ref is one of the ways to name s. It may name other servers too.
func (s *Server) Matches(ref string) bool { return len(MatchServers([]Server{*s}, ref)) > 0 }

// MatchServers returns the servers that ref means. The first of these rules that matches any server decides:
//
//  1. the whole ID
//  2. the server's name, the node's name, or a public or private address
//  3. one of these names in other upper and lower case
//  4. a short ID
func MatchServers(servers []Server, ref string) []Server {
	if ref == "" {
		return nil
	}
	where := func(match func(*Server) bool) (found []Server) {
		for i := range servers {
			if match(&servers[i]) {
				found = append(found, servers[i])
			}
		}
		return found
	}

	if found := where(func(s *Server) bool { return s.ID == ref }); found != nil {
		return found
	}
	address := CanonicalAddress(ref)
	if found := where(func(s *Server) bool { return s.Name == ref || s.Hostname() == ref || s.hasCanonicalAddress(address) }); found != nil {
		return preferListed(found, ref)
	}
	if found := where(func(s *Server) bool { return strings.EqualFold(s.Name, ref) || strings.EqualFold(s.Hostname(), ref) }); found != nil {
		return preferListed(found, ref)
	}
	if !IsShortID(ref) {
		return nil
	}
	return where(func(s *Server) bool { return strings.HasSuffix(s.ID, ref) || strings.HasPrefix(s.ID, ref) })
}

func (s *Server) hasCanonicalAddress(address string) bool {
	return address != "" && (s.HasAddress(address) || CanonicalAddress(s.Assignment.PrivateIP) == address) // earlier releases stored it as typed
}

// preferListed drops missing servers in favour of listed ones. A missing server that is named ref, or is still in a cluster,
// yields only to a server of the same name: people need its name to remove it, and must not get another machine instead.
func preferListed(servers []Server, ref string) []Server {
	listed := map[string]bool{}
	for i := range servers {
		if servers[i].MissingAt.IsZero() {
			listed[servers[i].Name] = true
		}
	}
	return slices.DeleteFunc(servers, func(s Server) bool {
		needed := strings.EqualFold(s.Name, ref) || s.Assignment.Assigned()
		return !s.MissingAt.IsZero() && (listed[s.Name] || len(listed) > 0 && !needed)
	})
}

// FindServer returns the server that ref means among servers of the cluster. It fails if ref means several.
func (c *Cluster) FindServer(servers []Server, ref string) (s Server, found bool, err error) {
	switch all := MatchServers(servers, ref); len(all) {
	case 0:
		return s, false, nil
	case 1:
		return all[0], true, nil
	default:
		return s, false, AmbiguousError(ref, Candidates(all, map[string]string{c.ID: c.Name}))
	}
}

// Candidate is a server that a name means, with the facts that tell it from others.
type Candidate struct {
	ID      string
	Name    string
	Node    string // "" if it is in no cluster
	Cluster string // name
	Address string
	State   string // a State, or "missing"
}

// Candidates describes servers. clusters maps the IDs of their clusters to names.
func Candidates(servers []Server, clusters map[string]string) []Candidate {
	all := make([]Candidate, len(servers))
	for i, s := range servers {
		all[i] = Candidate{ID: s.ID, Name: s.Name, Address: s.Address(), State: string(s.State)}
		if s.Assignment.Assigned() {
			all[i].Node, all[i].Cluster = s.Hostname(), clusters[s.Assignment.ClusterID]
		}
		if !s.MissingAt.IsZero() {
			all[i].State = "missing"
		}
	}
	slices.SortStableFunc(all, func(a, b Candidate) int { return CompareNames(a.Name, b.Name) })
	return all
}

// String returns "worker-3 (node cp-2 of cluster prod, 192.0.2.3, ready)".
func (c Candidate) String() string {
	facts := []string{"unassigned", c.Address, c.State}
	if c.Node != "" {
		facts[0] = "node " + c.Node + " of cluster " + c.Cluster
	}
	return c.Name + " (" + strings.Join(slices.DeleteFunc(facts, func(fact string) bool { return fact == "" }), ", ") + ")"
}

// Ambiguity is a name that means several servers.
type Ambiguity struct {
	Name    string
	Servers []Candidate
}

// AmbiguousError returns the Conflict error for a name that means several servers.
func AmbiguousError(name string, servers []Candidate) *Error {
	const maxListed = 5
	var texts, ids []string
	for _, c := range servers[:min(len(servers), maxListed)] {
		texts, ids = append(texts, c.String()), append(ids, c.ID+" for "+c.Name)
	}
	if len(servers) > maxListed {
		texts = append(texts, "and more")
	}
	e := Errorf(Conflict, "%q matches more than one server: %s", name, strings.Join(texts, "; ")).WithHint("specify one by ID: %s", strings.Join(ids, ", "))
	e.Ambiguity = &Ambiguity{name, servers}
	return e
}

// AmbiguityOf returns the first Ambiguity in err's tree, or nil.
func AmbiguityOf(err error) *Ambiguity {
	for ; err != nil; err = errors.Unwrap(err) {
		switch e := err.(type) {
		case *Error:
			if e.Ambiguity != nil {
				return e.Ambiguity
			}
		case interface{ Unwrap() []error }:
			for _, part := range e.Unwrap() {
				if a := AmbiguityOf(part); a != nil {
					return a
				}
			}
		}
	}
	return nil
}
