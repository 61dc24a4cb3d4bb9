package creds

import (
	"encoding/json"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	kubeconfig "k8s.io/client-go/tools/clientcmd/api"
)

// savedEndpoint is a kubeconfig extension with the address that up wrote. Any other address, such as a tunnel, is the user's.
type savedEndpoint struct {
	Endpoint string `json:"endpoint"`
}

const endpointExtension = "talos-manager"

// SetEndpoint sets the address of a cluster entry, and records that up may update it.
func SetEndpoint(c *kubeconfig.Cluster, endpoint string) {
	raw, _ := json.Marshal(savedEndpoint{endpoint}) // a string always encodes
	if c.Extensions == nil {
		c.Extensions = map[string]runtime.Object{}
	}
	c.Server, c.Extensions[endpointExtension] = endpoint, &runtime.Unknown{Raw: raw, ContentType: runtime.ContentTypeJSON}
}

// IsFormerEndpoint reports whether up wrote the entry's address. Earlier releases wrote no extension, and by default a
// control plane's public address.
func IsFormerEndpoint(c *kubeconfig.Cluster) bool {
	if extension, ok := c.Extensions[endpointExtension].(*runtime.Unknown); ok {
		var saved savedEndpoint
		return json.Unmarshal(extension.Raw, &saved) == nil && saved.Endpoint == c.Server
	}
	address, err := netip.ParseAddrPort(strings.TrimPrefix(c.Server, "https://"))
	return err == nil && address.Port() == 6443 && address.Addr().IsGlobalUnicast() && !address.Addr().IsPrivate()
}
