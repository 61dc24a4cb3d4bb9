// Package deploy holds the files that install the manager. The program embeds the systemd unit, so that a move installs the same
// unit as the Debian package.
package deploy

import _ "embed"

// Unit is the systemd unit of the manager.
//
//go:embed systemd/talos-manager.service
var Unit string
