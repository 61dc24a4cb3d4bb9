package web_test

import "testing"

// framePagePaths returns the URLs of the search and login pages.
func (l *lab) framePagePaths(t testing.TB) []string {
	t.Helper()
	return []string{"/search", "/search?q=server", "/search?q=install+server-6", "/search?q=nothing+like+this", "/login"}
}
