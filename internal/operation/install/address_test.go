package install_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
)

// The check distinguishes the manager from other servers at its public address.
func TestThePublicAddressIsCheckedAsMachinesUseIt(t *testing.T) {
	t.Parallel()
	serve := func(health, config int) *httptest.Server {
		mux := http.NewServeMux()
		mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(health)
			if health == http.StatusOK {
				w.Write([]byte("ok\n"))
			}
		})
		mux.HandleFunc("/config", func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodHead {
				t.Errorf("/config is asked with %s, which uses up a machine's code", r.Method)
			}
			w.WriteHeader(config)
		})
		s := httptest.NewServer(mux)
		t.Cleanup(s.Close)
		return s
	}
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()

	for _, tc := range []struct {
		why, url, fails, hint string
		checks                int
	}{
		{"all is well", serve(http.StatusOK, http.StatusMethodNotAllowed).URL, "", "", 5},
		{"no address is set", "", "HOST", "set HOST", 1},
		{"nothing listens", closed.URL, "refused", "nothing is listening there", 4},
		{"a login page is before it", serve(http.StatusFound, http.StatusFound).URL, "302 Found", "login page", 4},
		{"a proxy keeps /config back", serve(http.StatusOK, http.StatusForbidden).URL, "403 Forbidden", "blocks /config", 5},
		{"nobody knows the certificate's signer", secure.URL, "certificate", "public CA", 4},
		{"no DNS record", "https://nowhere.invalid", "nowhere.invalid", "create the record", 3},
	} {
		all := install.New(operation.New(operation.Env{URL: tc.url}), nil, nil).CheckPublicAddress(t.Context())
		if len(all) != tc.checks {
			t.Errorf("%s: %d checks: %+v", tc.why, len(all), all)
			continue
		}
		last := all[len(all)-1]
		if !strings.Contains(last.Problem, tc.fails) || (last.Problem == "") != (tc.fails == "") || !strings.Contains(last.Hint, tc.hint) {
			t.Errorf("%s: the last is %+v", tc.why, last)
		}
	}

	if all := install.New(operation.New(operation.Env{}), nil, nil).CheckPublicAddress(t.Context()); all[0].Warning || !strings.Contains(all[0].Problem, "Installs work") {
		t.Errorf("scripts rely on a failure without HOST: %+v", all)
	}

	// A private address and an address without TLS are reported, but still checked.
	for i, c := range install.New(operation.New(operation.Env{URL: serve(http.StatusOK, http.StatusMethodNotAllowed).URL}), nil, nil).CheckPublicAddress(t.Context()) {
		if warned := i == 1 || i == 2; c.Warning != warned || warned != (c.Problem != "") {
			t.Errorf("check %d is %+v", i, c)
		}
	}
}
