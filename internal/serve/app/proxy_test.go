package app

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestCookiesForAnHTTPSHostAreSecureWithoutAProxyHeader(t *testing.T) {
	s := nowhere(t, storetest.DataDir(t))
	s.URL = "https://manager.example"
	a := newApp(t, s)
	for host, secure := range map[string]bool{"manager.example": true, "Manager.example:443": true, "127.0.0.1:8080": false} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://"+host+"/login", strings.NewReader("password=x"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		a.Handler.ServeHTTP(w, r)
		if cookies := w.Result().Cookies(); len(cookies) == 0 || cookies[0].Secure != secure {
			t.Errorf("%s: status %d with the cookies %v", host, w.Code, cookies)
		}
	}
}
