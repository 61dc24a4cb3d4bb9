// Package providertest tests the contract of package provider. TestDriver runs it against a driver and a simulated provider, and
// TestBudget against an implementation of provider.Budget. It knows no protocol: each driver's tests supply an account and a way
// to make the provider fail.
package providertest

import (
	"crypto/ed25519"
	"crypto/rand"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Fault is a way in which the provider fails.
type Fault int

const (
	Outage         Fault = iota // every call: 503
	InternalError               // every call: 500
	Malformed                   // responses are not JSON
	Truncated                   // responses are cut off
	Dropped                     // every connection breaks
	SecondListCall              // the second request of List fails
	Busy                        // arming rescue is rejected for a temporary reason
	RateLimited                 // the next call hits the rate limit
	Hanging                     // responses take minutes
)

// Account is one account at a simulated provider, whose machines are on and running a system. The second server, if any, has no
// IPv4 address; the third is arm64.
type Account struct {
	ServerIDs []string // provider ids
	// Driver returns a driver with valid credentials and short delays. A nil budget means a private one.
	Driver func(provider.Budget) provider.Driver
	// DriverWithWrongLogin returns a driver with invalid credentials.
	DriverWithWrongLogin func() provider.Driver
	// Fail makes the next times calls fail; -1 means all.
	Fail func(f Fault, times int)
	// RequestCount counts the calls that reached the provider.
	RequestCount func() int
	// KeyCount counts the account's SSH keys. AddKey stores another user's key under name.
	KeyCount func() int
	AddKey   func(name string, key ssh.PublicKey)
	// PowerOff cuts a server's power.
	PowerOff func(id string)
	// Rescue describes the rescue system on a server. Running is false if there is none.
	Rescue func(id string) Rescue
}

// Rescue is the state of a server's rescue system.
type Rescue struct {
	Running  bool
	Keys     []ssh.PublicKey // authorized keys
	HostKeys []string        // SHA256:…
}

// Provider is the simulated provider that a driver is tested against.
type Provider struct {
	Open              func(t *testing.T, servers int) Account
	PublishesHostKeys bool // the rescue system's host keys are published
	StatelessFirewall bool // its rules are those of Robot
}

// NewKey generates a key pair and returns the public key.
func NewKey(t *testing.T) ssh.PublicKey {
	t.Helper()
	public, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// eventually polls check for up to ten seconds, and fails the test if it stays false.
func eventually(t *testing.T, what string, check func() bool) {
	t.Helper()
	eventuallyEvery(t, 5*time.Millisecond, what, check)
}

// eventuallyEvery is like eventually, for a check that must not use up a budget.
func eventuallyEvery(t *testing.T, interval time.Duration, what string, check func() bool) {
	t.Helper()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for end := time.After(10 * time.Second); !check(); {
		select {
		case <-end:
			t.Fatalf("waited 10 s for %s", what)
		case <-tick.C:
		}
	}
}
