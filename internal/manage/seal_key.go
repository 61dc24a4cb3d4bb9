package manage

// SealKey describes the key that encrypts stored secrets.
type SealKey struct {
	ID     string // not secret
	Place  string // where the key is stored
	Sealed int    // number of secrets just re-encrypted
}
