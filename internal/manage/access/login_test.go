package access

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

func TestPasswordRules(t *testing.T) {
	for _, tc := range []struct {
		why, password string
		factor, ok    bool
	}{
		{"words", "plum tractor violin", false, true},
		{"from a password manager", "x7Kp2-mQv9z-Lw4Rb", false, true},
		{"any script", "пароль не такой простой", false, true},
		{"a sentence with a common word", "the summer we sailed to oslo", false, true},
		{"64 characters", "one must still have chaos in oneself to give birth to a new star", false, true},
		{"14 characters", "plum tractor 7", false, false},
		{"8 characters with a factor", "x7Kp2mQv", true, true},
		{"7 characters with a factor", "x7Kp2mQ", true, false},
		{"1 KiB", strings.Repeat("plum tractor violin ", 52), false, false},
		{"a common one", "Password123456789!", false, false},
		{"a famous one", "correct horse battery staple", false, false},
		{"rows of keys", "qwertyuiopasdfghjkl", false, false},
		{"a repeat", "abcxabcxabcxabcxabcx", false, false},
		{"one letter", strings.Repeat("z", 20), false, false},
		{"the own name", "Anna.Bergstrom2026", false, false},
		{"the product", "talos-manager-2026", false, false},
	} {
		if err := checkNewPassword(tc.password, "anna.bergstrom@example.com", tc.factor); (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.why, err)
		}
	}
}

func TestHashesAreThoseOfTheReferenceImplementation(t *testing.T) {
	// From the tests of phc-winner-argon2.
	const hash = "$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4"
	l := newLab(t)
	for password, want := range map[string]bool{"password": true, "Password": false} {
		if got, err := l.matchPassword(t.Context(), hash, password); got != want || err != nil {
			t.Errorf("%s: %v, %v", password, got, err)
		}
	}
}

func TestALoginRaisesTheCostOfItsHash(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	b := l.join(t, "anna", reader)
	l.CheapHashes = false
	mustSucceed(t, b.givePassword(l.Access, " Anna ", ownPassword))
	if c, err := l.store.Credentials(t.Context(), "anna"); err != nil || !strings.HasPrefix(c.PasswordHash, "$argon2id$v=19$m=19456,t=2,p=1$") {
		t.Errorf("%.40s, %v", c.PasswordHash, err)
	}
}

// A name is unknown, and the login still waits for a hash: so it takes as long as any other.
func TestOnlyTwoHashesRunAtOnceAlsoForUnknownNames(t *testing.T) {
	l := newLab(t)
	l.hashing <- struct{}{}
	l.hashing <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantKind(t, "the third", errorOf(l.matchPassword(ctx, "", ownPassword)), fleet.Exhausted)
}

func TestCodesAreThoseOfRFC6238(t *testing.T) {
	for seconds, want := range map[int64]string{59: "287082", 1111111109: "081804", 1234567890: "005924", 20000000000: "353130"} { // appendix B
		if got := totpCode([]byte("12345678901234567890"), seconds/30); got != want {
			t.Errorf("at %d: %s, want %s", seconds, got, want)
		}
	}
}

func TestTheSecondFactorIsNeededAndEachCodeWorksOnce(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		home := l.join(t, "anna", reader)
		wantKind(t, "an unconfirmed secret", home.send(l.Access, func(w http.ResponseWriter, r *http.Request) error {
			return errorOf(l.AddFactor(w, r, ownPassword, NewFactorSecret(), ""))
		}), fleet.Invalid)
		app, recovery := l.addFactor(t, home)

		replicas, browsers := []*Access{l.Access, l.replica(t)}, []*browser{newBrowser("203.0.113.1"), newBrowser("203.0.113.2")}
		wantKind(t, "a code without the password", browsers[0].giveCode(l.Access, app()), fleet.Unauthorized)
		for _, code := range []string{app(), strings.ToUpper(recovery[3])} {
			var both sync.WaitGroup
			for _, b := range browsers {
				clear(b.cookies)
				if mustSucceed(t, b.givePassword(l.Access, "anna", ownPassword)); b.person(l.Access) != "" {
					t.Fatal("the password alone is enough")
				}
			}
			for i, b := range browsers {
				both.Go(func() { _ = b.giveCode(replicas[i], code) })
			}
			both.Wait()
			if in := browsers[0].person(l.Access) + browsers[1].person(l.Access); in != "anna" {
				t.Errorf("with code %s at two replicas, these are in: %q", code, in)
			}
		}
		if events := l.eventTexts(t); !strings.Contains(events, "anna login.recovery-code: used a recovery code; 9 left") || !strings.Contains(events, "incorrect code for anna") {
			t.Error(events)
		}

		late := newBrowser("203.0.113.3")
		mustSucceed(t, late.givePassword(l.Access, "anna", ownPassword))
		l.time = l.time.Add(2 * time.Minute)
		old := app()
		l.time = l.time.Add(time.Minute)
		wantKind(t, "a code of two steps ago", late.giveCode(l.Access, old), fleet.Unauthorized)
		l.time = l.time.Add(2 * time.Minute)
		wantKind(t, "five minutes after the password", late.giveCode(l.Access, app()), fleet.Unauthorized)
	})
}

func TestAResetKeepsTheSecondFactorUnlessAsked(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	l.addFactor(t, l.join(t, "anna", reader))
	for _, factorToo := range []bool{false, true} {
		i, err := l.ResetPerson(t.Context(), "anna", client.PersonReset{SecondFactor: factorToo})
		mustSucceed(t, err)
		b := newBrowser("203.0.113.8")
		if mustSucceed(t, b.accept(l.Access, i, ownPassword)); (b.person(l.Access) == "anna") != factorToo {
			t.Errorf("factor deleted: %v; the link logs in %q", factorToo, b.person(l.Access))
		}
	}
}

func TestChangingOnesLoginNeedsASessionAndThePassword(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	home, other := l.join(t, "anna", reader), newBrowser("203.0.113.8")
	l.addFactor(t, home)
	caller, err := l.Authenticate(requestFrom("", withBearer(l.issueTokenOf(t, "anna", "laptop"))))
	mustSucceed(t, err)
	byToken := requestFrom("", nil).WithContext(rights.WithCaller(t.Context(), caller))
	wantKind(t, "a token", l.ChangePassword(nil, byToken, ownPassword, "x7Kp2mQv"), fleet.Forbidden)
	wantKind(t, "a token", l.RemoveFactor(nil, byToken, ownPassword), fleet.Forbidden)

	change := func(from, to string) error {
		return home.send(l.Access, func(w http.ResponseWriter, r *http.Request) error { return l.ChangePassword(w, r, from, to) })
	}
	remove := func(password string) error {
		return home.send(l.Access, func(w http.ResponseWriter, r *http.Request) error { return l.RemoveFactor(w, r, password) })
	}
	wantKind(t, "a wrong password", change("wrong", "x7Kp2mQv"), fleet.Invalid)
	wantKind(t, "a wrong password", remove("wrong"), fleet.Invalid)
	mustSucceed(t, change(ownPassword, "x7Kp2mQv"))
	wantKind(t, "a short password without a factor", remove("x7Kp2mQv"), fleet.Refused)
	mustSucceed(t, change("x7Kp2mQv", ownPassword))
	mustSucceed(t, remove(ownPassword))

	mustSucceed(t, other.givePassword(l.Access, "anna", ownPassword))
	mustSucceed(t, change(ownPassword, ownPassword+" more"))
	if home.person(l.Access) != "anna" || other.person(l.Access) != "" {
		t.Errorf("after a change this session is of %q, the other of %q", home.person(l.Access), other.person(l.Access))
	}
}

// countGuesses returns how many of 30 wrong guesses are checked.
func countGuesses(guess func(i int) error) (checked int) {
	for i := range 30 {
		if fleet.KindOf(guess(i)) != fleet.Exhausted {
			checked++
		}
	}
	return checked
}

func TestGuessingIsSlowedOnAllReplicasAndLocksNobodyOut(t *testing.T) {
	eachLab(t, func(t *testing.T, l *lab) {
		home, replicas := l.join(t, "anna", reader), []*Access{l.Access, l.replica(t), l.replica(t)}
		anywhere := func(i int) *browser { return newBrowser(fmt.Sprint("198.51.100.", i)) }
		for what, guess := range map[string]func(int) error{
			"a person": func(i int) error { return anywhere(i).givePassword(replicas[i%3], "anna", "wrong") },
			"an unknown name": func(i int) error {
				return anywhere(i).givePassword(replicas[i%3], "secret-in-the-wrong-field", "wrong")
			},
			"an address": func(i int) error {
				return newBrowser(home.address).givePassword(replicas[i%3], fmt.Sprint("p", i), "wrong")
			},
		} {
			if n := countGuesses(guess); n != 10 {
				t.Errorf("%s: %d guesses were checked", what, n)
			}
		}
		wantKind(t, "the right guess", anywhere(99).givePassword(l.Access, "anna", ownPassword), fleet.Exhausted)
		for range 12 { // right logins cost nothing
			mustSucceed(t, home.givePassword(l.Access, "anna", ownPassword))
		}
		if events := l.eventTexts(t); strings.Contains(events, "secret-in") {
			t.Error(events)
		}

		l.time = l.time.Add(personRate.interval)
		mustSucceed(t, anywhere(99).givePassword(l.Access, "anna", ownPassword))
		l.addFactor(t, home)
		if n := countGuesses(func(i int) error {
			b := anywhere(100 + i)
			mustSucceed(t, b.givePassword(replicas[i%3], "anna", ownPassword))
			return b.giveCode(replicas[i%3], "12345")
		}); n != 10 {
			t.Errorf("%d codes were checked", n)
		}
	})
}

func TestGuessingIsSlowedWhenNothingCanBeWritten(t *testing.T) {
	l := newLab(t)
	l.CheapHashes = true
	l.join(t, "anna", reader)
	_, err := l.store.SQLite().ExecContext(t.Context(), `PRAGMA query_only = ON`)
	mustSucceed(t, err)
	if n := countGuesses(func(i int) error {
		return newBrowser(fmt.Sprint("198.51.100.", i)).givePassword(l.Access, "anna", "wrong")
	}); n != 10 {
		t.Errorf("%d guesses were checked", n)
	}
	admin := newBrowser("203.0.113.8")
	if mustSucceed(t, admin.givePassword(l.Access, "", password)); admin.person(l.Access) != "admin" {
		t.Error("admin is locked out")
	}
}

func TestManyAddressesGetOneGuessEachAtAdmin(t *testing.T) {
	var g guessLimiter
	guess := func(address int, right bool) guessResult {
		return g.checkGuess(fmt.Sprint(address), noon, func() bool { return right })
	}
	for address := range adminRate.burst {
		guess(address, false)
	}
	if first, second, script := guess(-1, false), guess(-1, false), guess(-2, true); first != guessWrong || second != guessThrottled || script != guessCorrect {
		t.Errorf("%v, %v, and the right password: %v", first, second, script)
	}
}
