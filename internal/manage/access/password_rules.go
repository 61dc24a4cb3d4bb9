package access

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The rules follow NIST SP 800-63B-4: a length, no demands on kinds of characters, and nothing that is guessed first.
const (
	minPasswordLength           = 15
	minPasswordLengthWithFactor = 8
	maxPasswordBytes            = 512
	minOwnCharacters            = 6 // see countOwnCharacters
)

// MinPasswordLength returns how many characters a password needs.
func MinPasswordLength(hasFactor bool) int {
	if hasFactor {
		return minPasswordLengthWithFactor
	}
	return minPasswordLength
}

// checkNewPassword returns a fleet.Invalid error unless the person with this name may choose the password.
func checkNewPassword(password, name string, hasFactor bool) error {
	const hint = "use four unrelated words, or generate one with a password manager"
	switch length, need := utf8.RuneCountInString(password), MinPasswordLength(hasFactor); {
	case len(password) > maxPasswordBytes:
		return fleet.Errorf(fleet.Invalid, "the password is longer than %d bytes", maxPasswordBytes).WithHint("choose a shorter one")
	case length < need:
		return fleet.Errorf(fleet.Invalid, "the password requires at least %d characters, got %d", need, length).WithHint(hint)
	case countOwnCharacters(password, name) < minOwnCharacters:
		return fleet.Errorf(fleet.Invalid, "the password is easy to guess: it is mostly your name, common passwords, repeats or keyboard patterns").WithHint(hint)
	}
	return nil
}

// commonWords are what common passwords are made of, and the words of this product. A word comes before its parts.
const commonWords = `correcthorsebatterystaple talosmanager administrator kubernetes password passw0rd p@ssw0rd p@ssword passwort passphrase
	iloveyou letmein welcome changeme trustno1 sunshine princess football baseball basketball superman batman starwars pokemon dragon
	monkey master shadow michael jennifer jordan charlie computer internet whatever freedom default secret hetzner cluster manager server
	summer winter spring autumn talos admin login hello guest root test user love pass`

// keyRows are the alphabet, and the rows and columns of common keyboards.
const keyRows = "abcdefghijklmnopqrstuvwxyz 01234567890 qwertyuiop qwertzuiop azertyuiop asdfghjkl zxcvbnm yxcvbnm !@#$%^&*() " +
	"1qaz2wsx3edc4rfv5tgb6yhn 1q2w3e4r5t6y7u8i9o0p qazwsxedcrfvtgbyhn"

// countOwnCharacters counts the characters of a password outside of the name, common words, rows of keys and repeats.
func countOwnCharacters(password, name string) (n int) {
	text := strings.NewReplacer(" ", "", "-", "", "_", "", ".", "").Replace(strings.ToLower(password))
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for _, word := range append(strings.FieldsFunc(name, isSeparator), strings.Fields(commonWords)...) {
		if len(word) >= 3 {
			text = strings.ReplaceAll(text, word, "")
		}
	}

	letters := []rune(text)
	for i := range letters {
		if i < 2 {
			n++
			continue
		}
		last := string(letters[i-2 : i+1])
		reversed := string([]rune{letters[i], letters[i-1], letters[i-2]})
		if !strings.Contains(string(letters[:i]), last) && !strings.Contains(keyRows, last) && !strings.Contains(keyRows, reversed) {
			n++
		}
	}
	return n
}
