package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A person's session is a random cookie, whose hash is in the store. Nothing is signed, and the cookie has a name of its own: the
// release before gives all rights to each session that it accepts.

const (
	sessionTTL = 12 * time.Hour
	// sessionIdleTTL ends a session that makes no request. A live stream counts as use, so nobody is logged out while they watch
	// an operation.
	sessionIdleTTL = time.Hour
	// sessionUseResolution is the precision of a session's last use, so that not every request writes.
	sessionUseResolution = time.Minute
	// maxClockSkew is the tolerated difference between replicas' clocks.
	maxClockSkew = 5 * time.Minute
)

// SessionCookie is the prefix of the names of all cookies of the login. The suffix distinguishes managers, because browsers send a
// host's cookies to all its ports. Earlier releases had no suffix; their sessions remain valid.
const SessionCookie = "talos-manager"

// hostPrefix makes browsers accept a cookie only over HTTPS, and only from this very host.
const hostPrefix = "__Host-"

// IsLoginCookie reports whether a cookie belongs to the login.
func IsLoginCookie(name string) bool {
	return strings.HasPrefix(strings.TrimPrefix(name, hostPrefix), SessionCookie)
}

func (a *Access) sessionCookieName(r *http.Request) string {
	if IsHTTPS(r) {
		return hostPrefix + a.cookieName + "-person"
	}
	return a.cookieName + "-person"
}

// setCookie sets a cookie that scripts cannot read. A negative ttl deletes it. It is not SameSite=Strict, because then a link from
// another site, such as the provider of single sign-on, would arrive without it.
func setCookie(w http.ResponseWriter, r *http.Request, name, value, path string, ttl time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: path, MaxAge: int(ttl.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: IsHTTPS(r),
	})
}

// StartSession logs in a person who has proven who they are, and records it. It ends the browser's earlier session.
func (a *Access) StartSession(w http.ResponseWriter, r *http.Request, p store.Person, login rights.Login) error {
	if err := errors.Join(a.endSession(w, r), a.endSignedSessions(w, r)); err != nil {
		return err
	}
	value, now := rand.Text(), a.now()
	s := store.Session{
		Hash: sha256Hex(value), Person: p, Login: login, Address: a.clientAddress(r), Browser: browserName(r.UserAgent()), StartedAt: now,
	}
	if err := a.store.AddSession(r.Context(), s, now.Add(-sessionTTL)); err != nil {
		return err
	}
	setCookie(w, r, a.sessionCookieName(r), value, "/", sessionTTL)
	a.auditSession(r, personCaller(p, login), "login.start", fmt.Sprintf("logged in by %s from %s", login, s.Address))
	return nil
}

// Logout ends the session on all replicas, for every copy of its cookie. On error, only this browser's cookie is deleted.
func (a *Access) Logout(w http.ResponseWriter, r *http.Request) error {
	if err := errors.Join(a.endSession(w, r), a.endSignedSessions(w, r)); err != nil {
		return err
	}
	if caller := rights.CallerOf(r.Context()); caller != nil {
		a.auditSession(r, caller, "login.end", "logged out")
	}
	return nil
}

// endSession ends the person's session of a request, if it has one.
func (a *Access) endSession(w http.ResponseWriter, r *http.Request) error {
	hash := a.sessionHash(r)
	if hash == "" {
		return nil
	}
	setCookie(w, r, a.sessionCookieName(r), "", "/", -time.Second)
	return a.store.RemoveSession(r.Context(), store.Session{Hash: hash})
}

// sessionHash returns the hash of the request's session cookie, or "".
func (a *Access) sessionHash(r *http.Request) string {
	c, err := r.Cookie(a.sessionCookieName(r))
	if err != nil {
		return ""
	}
	return sha256Hex(c.Value)
}

// sessionCaller returns the caller of the request's valid session, or nil.
func (a *Access) sessionCaller(r *http.Request) (*rights.Caller, error) {
	hash := a.sessionHash(r)
	if hash == "" {
		return a.signedSessionCaller(r)
	}
	s, found, err := a.store.Session(r.Context(), hash)
	now := a.now()
	if err != nil {
		return nil, err
	}
	if !found || !isValid(s, now) {
		return a.signedSessionCaller(r)
	}
	if s.Person, err = a.confirm(r.Context(), s.Person); err != nil {
		return nil, err
	}
	if now.Sub(s.SeenAt) >= sessionUseResolution {
		_ = a.store.TouchSession(r.Context(), hash, now) // a full disk must not end the session at once
	}
	return personCaller(s.Person, s.Login), nil
}

// isValid reports whether a session is within its limits. One from the future is not: the clock was set back, so its age is unknown.
func isValid(s store.Session, now time.Time) bool {
	age := now.Sub(s.StartedAt)
	return age < sessionTTL && age >= -maxClockSkew && now.Sub(s.SeenAt) < sessionIdleTTL
}

// recordLogin writes an event of a caller who may not be in the request's context yet. A full disk must not keep people out, so a
// failure is only logged.
func (a *Access) recordLogin(r *http.Request, caller *rights.Caller, verb, text string) {
	a.describeRequest(caller, r)
	ctx := rights.WithCaller(context.WithoutCancel(r.Context()), caller)
	if err := a.store.Audit(ctx, caller.Actor(), verb, "login", caller.PersonID, text); err != nil && a.Log != nil {
		a.Log.Warn("a login was not recorded", "event", verb, "error", err)
	}
}

// auditSession is like recordLogin, but writes only to the audit log. Daily logins would crowd the events, which readers see.
func (a *Access) auditSession(r *http.Request, caller *rights.Caller, action, text string) {
	a.describeRequest(caller, r)
	ctx := rights.WithCaller(context.WithoutCancel(r.Context()), caller)
	if err := a.store.AddAuditEntry(ctx, store.AuditEntry{Action: action, Kind: "login", ObjectID: caller.PersonID, Text: text}); err != nil && a.Log != nil {
		a.Log.Warn("a login was not recorded", "event", action, "error", err)
	}
}

// browserName returns "Firefox on Linux" for a User-Agent. Only known words are kept, because the sender chooses the header.
func browserName(agent string) string {
	find := func(pairs ...string) string {
		for i := 0; i < len(pairs); i += 2 {
			if strings.Contains(agent, pairs[i]) {
				return pairs[i+1]
			}
		}
		return ""
	}
	// The order matters: Edge also claims to be Chrome and Safari, and Android to be Linux.
	browser := find("Edg", "Edge", "Firefox/", "Firefox", "FxiOS/", "Firefox", "Chrome/", "Chrome", "CriOS/", "Chrome", "Safari/", "Safari", "", "Unknown browser")
	if system := find("Android", "Android", "iPhone", "iOS", "iPad", "iOS", "Windows", "Windows", "Mac OS", "macOS", "Linux", "Linux"); system != "" {
		return browser + " on " + system
	}
	return browser
}
