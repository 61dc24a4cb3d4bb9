package web_test

import "testing"

// serverTablePaths returns the URLs of the server table's variants and bulk pages.
func (l *lab) serverTablePaths(t testing.TB) []string {
	t.Helper()
	return []string{
		"/servers?missing=true&search=server&state=known&cluster=none",
		"/servers/assign?all=true&of=", "/servers/vswitch?all=true&of=", "/rescue?all=true&of=",
	}
}
