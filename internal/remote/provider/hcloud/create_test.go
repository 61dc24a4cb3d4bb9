package hcloud

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func TestOnlyTheAPIsOwnRefusalProvesThatNoServerWasCreated(t *testing.T) {
	key, err := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if err != nil {
		t.Fatal(err)
	}
	const unknown = provider.NotCreatedReason("")
	for _, c := range []struct {
		status int
		body   string
		want   provider.NotCreatedReason
	}{
		{412, apiErrorBody("resource_unavailable"), provider.SoldOut},
		{422, `{"error":{"code":"invalid_input","message":"unsupported location for server type"}}`, provider.NotSoldThere},
		{422, apiErrorBody("placement_error"), provider.SoldOut},
		{422, apiErrorBody("service_error"), provider.Rejected},
		{403, apiErrorBody("resource_limit_exceeded"), provider.LimitReached},
		{403, apiErrorBody("forbidden"), provider.Rejected},
		{409, apiErrorBody("uniqueness_error"), provider.NameTaken},
		{429, apiErrorBody("rate_limit_exceeded"), provider.Rejected},
		{400, "a proxy's page", unknown},
		{500, apiErrorBody("server_error"), unknown},
		{503, apiErrorBody("resource_unavailable"), unknown},
		{504, apiErrorBody("timeout"), unknown},
		{201, `{"server":{"id":`, unknown},
		{201, `{}`, unknown},
	} {
		posts := 0
		d := New(Options{Token: "x", HTTP: &http.Client{Transport: roundTripFunc(func(r *http.Request) *http.Response {
			if r.Method == http.MethodGet {
				return newResponse(r, 200, "application/json", fmt.Sprintf(`{"ssh_keys":[{"id":1,"fingerprint":%q}],"images":[{"name":"debian-13"}]}`, ssh.FingerprintLegacyMD5(key)))
			}
			posts++
			return newResponse(r, c.status, "application/json", c.body)
		})}})

		_, err := d.CreateServer(t.Context(), provider.NewServer{Name: "web-1", Type: "cpx32", Location: "fsn1", Order: "o", Manager: "m", Key: key})
		got := unknown
		if refusal, ok := errors.AsType[*provider.NotCreatedError](err); ok {
			got = refusal.Reason
		}
		if err == nil || got != c.want || posts != 1 {
			t.Errorf("%d %s: %q after %d calls, want %q: %v", c.status, c.body, got, posts, c.want, err)
		}
	}
}
