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

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A session of the first administrator is a signed cookie with the name, the expiry, a nonce that distinguishes sessions from the
// same second, and the generation. The store records only sessions that ended early, so this login works when the disk is full.

const signedSessionTTL = 7 * 24 * time.Hour

// Login checks the first administrator's password and starts a session.
func (a *Access) Login(w http.ResponseWriter, r *http.Request, password string) error {
	generation, err := a.checkPassword(r, password)
	if err != nil {
		return err
	}
	a.startSignedSession(w, r, generation)
	a.auditSession(r, firstAdministrator(rights.ByPassword), "login.start", "logged in by password from "+a.clientAddress(r))
	return nil
}

func (a *Access) startSignedSession(w http.ResponseWriter, r *http.Request, generation store.Generation) {
	text := rights.FirstAdministrator + "." + strconv.FormatInt(a.now().Add(signedSessionTTL).Unix(), 10) + "." + rand.Text()
	if generation != "" {
		text += "." + string(generation)
	}
	setCookie(w, r, a.cookieName, text+"."+a.sign(text), "/", signedSessionTTL)
	_ = a.endSession(w, r) // on a full disk the person's cookie is still deleted
}

// endSignedSessions ends the first administrator's sessions of a request.
func (a *Access) endSignedSessions(w http.ResponseWriter, r *http.Request) (errs error) {
	for _, name := range []string{a.cookieName, SessionCookie} {
		value, _, until := a.parseSessionCookie(r, name)
		if value != "" { // any other cookie may belong to another manager
			errs = errors.Join(errs, a.store.EndSignedSession(r.Context(), sha256Hex(value), until))
			setCookie(w, r, name, "", "/", -time.Second)
		}
	}
	return errs
}

// signedSessionCaller returns the first administrator if the request has a valid session of theirs, or nil.
func (a *Access) signedSessionCaller(r *http.Request) (*rights.Caller, error) {
	for _, name := range []string{a.cookieName, SessionCookie} {
		value, generation, _ := a.parseSessionCookie(r, name)
		if value == "" {
			continue
		}
		ended, err := a.store.IsSignedSessionEnded(r.Context(), sha256Hex(value), generation)
		if err != nil {
			return nil, err
		}
		if !ended {
			return firstAdministrator(rights.ByPassword), nil
		}
	}
	return nil, nil
}

// parseSessionCookie verifies a cookie's signature and expiry. value is "" if the cookie is missing or invalid. An expiry too
// far in the future is invalid: the clock was set back after the cookie was issued.
func (a *Access) parseSessionCookie(r *http.Request, name string) (value string, generation store.Generation, until time.Time) {
	c, err := r.Cookie(name)
	if err != nil {
		return "", "", until
	}
	i := strings.LastIndexByte(c.Value, '.')
	if i < 0 || !hmac.Equal([]byte(c.Value[i+1:]), []byte(a.sign(c.Value[:i]))) {
		return "", "", until
	}
	parts := strings.Split(c.Value[:i], ".") // earlier releases had no nonce and no generation
	if len(parts) < 2 {
		return "", "", until
	}
	seconds, err := strconv.ParseInt(parts[1], 10, 64)
	until = time.Unix(seconds, 0)
	if left := until.Sub(a.now()); err != nil || left <= 0 || left > signedSessionTTL+maxClockSkew {
		return "", "", until
	}
	if len(parts) > 3 {
		generation = store.Generation(parts[3])
	}
	return c.Value, generation, until
}

func (a *Access) sign(text string) string { return signWith(a.sessionKey, text) }

func signWith(key []byte, text string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
