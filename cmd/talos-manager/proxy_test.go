package main

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

// startRefusingProxy returns variables that keep a program's HTTP and gRPC calls from leaving this computer. An attempt
// fails the test.
func startRefusingProxy(t *testing.T) []string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A direct request comes from another test, and is meant for a former owner of the port.
		isDirect := strings.HasPrefix(r.RequestURI, "/")
		// An etcd member without a record, as during down or after a restore, has only its private address.
		target, err := netip.ParseAddrPort(r.Host)
		isPrivateNode := err == nil && target.Addr().IsPrivate() && target.Port() == firewall.TalosPort
		if !isDirect && !isPrivateNode {
			t.Errorf("a program calls %s, which is not simulated", r.Host)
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
