package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
)

// The second factor is TOTP (RFC 6238) with SHA-1, six digits and steps of 30 seconds. Many apps know nothing else.
const (
	totpStepSeconds   = 30
	totpSecretBytes   = 20
	recoveryCodeCount = 10
)

// NewFactorSecret returns a secret for an authenticator app, in base 32.
func NewFactorSecret() string {
	secret := make([]byte, totpSecretBytes)
	rand.Read(secret)
	return base32.StdEncoding.EncodeToString(secret)
}

// FactorURL returns the text of the QR code that gives a secret to an authenticator app. account is its title there.
func FactorURL(secret, account string) string {
	label := strings.ReplaceAll(url.QueryEscape(account), "+", "%20") // apps differ on a plus, but all read %2B and %20
	return "otpauth://totp/Talos%20Manager:" + label + "?secret=" + url.QueryEscape(secret) + "&issuer=Talos%20Manager"
}

// totpCode returns the code of a time step, as in RFC 4226, section 5.3.
func totpCode(secret []byte, step int64) string {
	mac := hmac.New(sha1.New, secret)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(step)))
	sum := mac.Sum(nil)
	number := binary.BigEndian.Uint32(sum[sum[len(sum)-1]&0xf:]) & 0x7fffffff
	return fmt.Sprintf("%06d", number%1_000_000)
}

// takeTOTPCode reports whether code is valid, and marks it and all earlier ones as used. The app's clock may be one step off.
func takeTOTPCode(c *store.Credentials, code string, now time.Time) bool {
	current := now.Unix() / totpStepSeconds
	for step := max(current-1, c.FactorStep+1); step <= current+1 && c.HasFactor(); step++ {
		if hmac.Equal([]byte(totpCode(c.Factor, step)), []byte(normalizeCode(code))) {
			c.FactorStep = step
			return true
		}
	}
	return false
}

// addRecoveryCodes gives c new recovery codes of 50 bits each, and returns them.
func addRecoveryCodes(c *store.Credentials) (codes []string) {
	c.RecoveryCodes = nil
	for range recoveryCodeCount {
		text := strings.ToLower(rand.Text())
		code := text[:5] + "-" + text[5:10]
		codes, c.RecoveryCodes = append(codes, code), append(c.RecoveryCodes, hashRecoveryCode(c, code))
	}
	return codes
}

// takeRecoveryCode reports whether code is an unused recovery code, and uses it up.
func takeRecoveryCode(c *store.Credentials, code string) bool {
	i := slices.Index(c.RecoveryCodes, hashRecoveryCode(c, code))
	if i >= 0 {
		c.RecoveryCodes = slices.Delete(c.RecoveryCodes, i, i+1)
	}
	return i >= 0
}

// hashRecoveryCode takes the sealed secret as its key, because 50 bits could be found from a plain hash.
func hashRecoveryCode(c *store.Credentials, code string) string {
	return signWith(c.Factor, "recovery "+normalizeCode(code))
}

func normalizeCode(code string) string {
	return strings.NewReplacer(" ", "", "-", "").Replace(strings.ToLower(strings.TrimSpace(code)))
}
