package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A session is a signed cookie with the actor, the expiry and a nonce that distinguishes sessions from the same second. The
// store records only sessions that ended early, so users can log in even when the disk is full.

// SessionCookie is the prefix of the session cookie's name. The suffix distinguishes managers, because browsers send a host's
// cookies to all its ports. Earlier releases had no suffix; their sessions remain valid.
const SessionCookie = "talos-manager"

const sessionTTL = 7 * 24 * time.Hour

// maxClockSkew is the tolerated difference between replicas' clocks.
const maxClockSkew = 5 * time.Minute

// Login checks the password and starts a session.
func (a *Access) Login(w http.ResponseWriter, r *http.Request, password string) error {
	actor, err := a.checkPassword(r, password)
	if err != nil {
		return err
	}
	a.startSession(w, r, actor)
	return nil
}

func (a *Access) startSession(w http.ResponseWriter, r *http.Request, actor string) {
	text := actor + "." + strconv.FormatInt(a.now().Add(sessionTTL).Unix(), 10) + "." + rand.Text()
	http.SetCookie(w, &http.Cookie{
		Name: a.cookieName, Value: text + "." + a.sign(text), Path: "/",
		MaxAge: int(sessionTTL.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: IsHTTPS(r),
	})
}

// Logout ends the session on all replicas, for every copy of its cookie. On error, only this browser's cookie is deleted.
func (a *Access) Logout(w http.ResponseWriter, r *http.Request) error {
	var errs error
	for _, name := range []string{a.cookieName, SessionCookie} {
		value, _, until := a.parseSessionCookie(r, name)
		if value != "" {
			errs = errors.Join(errs, a.store.EndSession(r.Context(), sha256Hex(value), until))
		}
		if value != "" || name == a.cookieName { // the other cookie may belong to another manager
			http.SetCookie(w, &http.Cookie{Name: name, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: IsHTTPS(r)})
		}
	}
	return errs
}

// IsHTTPS reports whether the browser used HTTPS, to the manager or to a proxy.
func IsHTTPS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// sessionActor returns the actor of the request's valid session, or "".
func (a *Access) sessionActor(r *http.Request) (string, error) {
	for _, name := range []string{a.cookieName, SessionCookie} {
		value, actor, _ := a.parseSessionCookie(r, name)
		if value == "" {
			continue
		}
		ended, err := a.store.IsSessionEnded(r.Context(), sha256Hex(value))
		if err != nil {
			return "", err
		}
		if !ended {
			return actor, nil
		}
	}
	return "", nil
}

// parseSessionCookie verifies a cookie's signature and expiry. value is "" if the cookie is missing or invalid. An expiry too
// far in the future is invalid: the clock was set back after the cookie was issued.
func (a *Access) parseSessionCookie(r *http.Request, name string) (value, actor string, until time.Time) {
	c, err := r.Cookie(name)
	if err != nil {
		return "", "", until
	}
	i := strings.LastIndexByte(c.Value, '.')
	if i < 0 || !hmac.Equal([]byte(c.Value[i+1:]), []byte(a.sign(c.Value[:i]))) {
		return "", "", until
	}
	parts := strings.Split(c.Value[:i], ".") // earlier releases had no nonce
	if len(parts) < 2 {
		return "", "", until
	}
	seconds, err := strconv.ParseInt(parts[1], 10, 64)
	until = time.Unix(seconds, 0)
	if left := until.Sub(a.now()); err != nil || left <= 0 || left > sessionTTL+maxClockSkew {
		return "", "", until
	}
	return c.Value, parts[0], until
}

func (a *Access) sign(text string) string {
	mac := hmac.New(sha256.New, a.sessionKey)
	mac.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
