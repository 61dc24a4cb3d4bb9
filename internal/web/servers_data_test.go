package web_test

import "testing"

// serverTablePaths returns the URLs of the server table's variants and bulk pages.
func (l *lab) serverTablePaths(t testing.TB) []string {
	t.Helper()
	return []string{
		"/servers?edit=" + l.serverNamed(t, "server-0").ID, "/servers?edit=" + l.serverNamed(t, "server-3").ID, "/servers?missing=true&search=server&state=known&cluster=none",
		"/servers/assign?all=true&of=", "/servers/vswitch?all=true&of=", "/rescue?all=true&of=",
	}
}
