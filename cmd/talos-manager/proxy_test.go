package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// startRefusingProxy returns variables that keep a program's HTTP and gRPC calls from leaving this computer. It reports
// each attempt.
func startRefusingProxy(t *testing.T, report func(format string, args ...any)) []string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A direct request comes from another test, and is meant for a former owner of the port.
		if isDirect := strings.HasPrefix(r.RequestURI, "/"); !isDirect {
			report("a program calls %s, which is not simulated", r.Host)
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(proxy.Close)

	const direct = "localhost,127.0.0.1,127.0.0.0/8"
	return []string{
		"http_proxy=" + proxy.URL, "https_proxy=" + proxy.URL, "no_proxy=" + direct,
		"HTTP_PROXY=" + proxy.URL, "HTTPS_PROXY=" + proxy.URL, "NO_PROXY=" + direct,
	}
}
