package access

import (
	"net/http"
	"net/url"
	"strings"
)

// IsHTTPS reports whether the browser used HTTPS, to the manager or to a proxy.
func IsHTTPS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// AssumeHTTPS marks requests for the host of an https PublicURL as HTTPS, because nginx sends no X-Forwarded-Proto by default.
// Requests for other hosts, such as an SSH tunnel, still get cookies that work over HTTP.
func (a *Access) AssumeHTTPS(next http.Handler) http.Handler {
	public, err := url.Parse(a.PublicURL)
	if err != nil || public.Scheme != "https" {
		return next
	}
	host := strings.TrimSuffix(public.Host, ":443")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.EqualFold(strings.TrimSuffix(r.Host, ":443"), host) {
			r.Header.Set("X-Forwarded-Proto", "https")
		}
		next.ServeHTTP(w, r)
	})
}
