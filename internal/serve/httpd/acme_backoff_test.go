package httpd

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/acme/autocert"
)

// A client requests the page every minute, and every validation fails.
func TestFailedValidationsStayWithinTheLimitOfLetsEncrypt(t *testing.T) {
	for _, c := range []struct {
		why       string
		leadsHere bool
		minutes   []int
	}{
		{"the host leads nowhere", false, []int{0, 30, 60, 90}},
		{"it leads here, but not for the authority", true, []int{0, 1, 6, 21, 51, 66, 81, 96}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p *validationBackoff
			dial := func(context.Context, string, string) (net.Conn, error) {
				if !c.leadsHere {
					return nil, errors.New("no such host")
				}
				near, far := net.Pipe()
				go tls.Server(far, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
					p.detectProbe(hello)
					return nil, errors.New("no certificate")
				}}).Handshake()
				return near, nil
			}
			p = newValidationBackoff(ACME{Host: "manager.example.com", Client: &http.Client{}, Dial: dial, Cache: autocert.DirCache(t.TempDir())})

			var tries []int
			for minute := range 100 {
				if p.checkAllowed(t.Context()) == nil {
					tries = append(tries, minute)
					if err := errors.Join(p.Put(t.Context(), p.host+"+token", nil), p.recordFailure()); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Minute)
			}
			if !slices.Equal(tries, c.minutes) {
				t.Errorf("%s: the authority is asked in the minutes %v, want %v", c.why, tries, c.minutes)
			}
		})
	}
}
