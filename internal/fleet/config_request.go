package fleet

import "time"

// ConfigRequestVerb is the verb of the event that a server asks for a machine config while no install waits for it. Such a server
// was wiped, and still boots with talos.config=URL.
const ConfigRequestVerb = "server.asks-for-config"

// configRequestMaxAge is how long such an event counts. There is at most one an hour, and Talos pauses for up to 68 minutes between
// two requests. Source: talos pkg/download.
const configRequestMaxAge = 3 * time.Hour

// MayStillAskForConfig reports whether a request for a machine config is recent, and the server was not seen to run since.
func (s *Server) MayStillAskForConfig(askedAt, now time.Time) bool {
	runs := s.State == Ready || s.State == Configured || s.IsUnadopted()
	ranSince := s.Installed.At.After(askedAt) || runs && s.StateSince.After(askedAt)
	return now.Sub(askedAt) < configRequestMaxAge && !ranSince
}

// ConfigRequestAdvice says how to install a server that asks for a machine config.
func (s *Server) ConfigRequestAdvice() Advice {
	install := Command("server install", s.Ref())
	switch {
	case s.IsNode():
		return Advicef("If it was wiped, record that: %s. Then install it: %s", Command("server reset", s.Ref()), install)
	case !s.Assignment.Assigned() || s.Assignment.Draft:
		return Advicef("Assign it: %s. Then install it: %s", Command("server assign", s.Ref(), "--cluster", NamePlaceholder), install)
	}
	return Advicef("To configure it, install it: %s", install)
}
