package diff

import "testing"

func TestALowercasePasswordOfASecretPatchIsRedactedInASentence(t *testing.T) {
	got := RedactorFor(nil, "swordfish", "get").String("cannot get a login with swordfish today")
	if want := "cannot get a login with [secret] today"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
