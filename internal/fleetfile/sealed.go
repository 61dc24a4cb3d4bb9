package fleetfile

import "regexp"

// SealedKeys matches the keys of a Secrets document that SOPS encrypts. Kind and name stay readable.
var SealedKeys = regexp.MustCompile("^values$")
