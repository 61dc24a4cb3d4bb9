package foreign

import (
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// sealedPatch in Patch.Secret marks a patch with text from an encrypted file. The plain documents show nothing of its text.
const sealedPatch = "sealed"

// addSecret puts a text into the Secrets document and returns the reference to it.
func (im *importer) addSecret(name, text string) fleetfile.Value {
	if len(im.Fleet.Secrets) == 0 {
		im.Fleet.Secrets = []fleetfile.Secrets{{Header: fleetfile.Header{Name: "imported"}, Values: map[string]string{}}}
	}
	im.Fleet.Secrets[0].Values[name] = text
	return fleetfile.Value{Secret: name}
}

// setBundle makes a cluster refer to its Talos secrets. It does so even if bundle is "", so that an apply does not generate
// secrets that would lock out the running nodes.
func (im *importer) setBundle(c *fleetfile.Cluster, bundle string) {
	c.Secrets.Secret = "cluster/" + fleet.DNSLabel(c.Name) + "/secrets"
	if bundle != "" {
		im.addSecret(c.Secrets.Secret, bundle)
	}
}

// layers returns all layers, each with the prefix for the names of its secrets.
func (im *importer) layers() map[*fleetfile.Layer]string {
	layers := map[*fleetfile.Layer]string{}
	for i, c := range im.Fleet.Configs {
		layers[&im.Fleet.Configs[i].Layer] = "config/" + c.Name + "/"
	}
	for i := range im.Fleet.Clusters {
		c := &im.Fleet.Clusters[i]
		prefix := "cluster/" + fleet.DNSLabel(c.Name) + "/"
		layers[&c.Layer], layers[&c.ControlPlanes], layers[&c.Workers] = prefix, prefix+"controlPlanes.", prefix+"workers."
	}
	for i, s := range im.Fleet.Servers {
		layers[&im.Fleet.Servers[i].Layer] = "server/" + s.Name + "/"
	}
	return layers
}

// redactPatches moves the text of each patch with a secret to the Secrets document, and leaves a redacted text.
func (im *importer) redactPatches() {
	var secrets redact.SecretSet
	for _, c := range im.Fleet.Clusters {
		for _, doc := range im.Fleet.Secrets {
			secrets.AddBundles([]byte(doc.Values[c.Secrets.Secret]))
		}
	}
	layers := im.layers()
	for layer := range layers {
		for _, p := range layer.Patches {
			secrets.AddPatch(string(p.Patch))
		}
	}

	redactor := secrets.Redactor()
	for layer, prefix := range layers {
		for i := range layer.Patches {
			p := &layer.Patches[i]
			shown := redact.Text(redactor, string(p.Patch))
			if p.Secret == sealedPatch {
				shown = diff.Secret + "\n"
			}
			if shown != string(p.Patch) {
				p.Secret = im.addSecret(prefix+"patches."+p.Name, string(p.Patch)).Secret
				p.Patch = fleetfile.YAML(shown)
			}
		}
	}
}
