package fleet

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
)

// CertificateFingerprints returns the SHA-256 of each certificate in a PEM text, in hex.
func CertificateFingerprints(text []byte) (all []string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		sum := sha256.Sum256(block.Bytes)
		all = append(all, hex.EncodeToString(sum[:]))
	}
	return all
}
