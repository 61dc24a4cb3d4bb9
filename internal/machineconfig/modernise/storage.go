package modernise

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

func storageRules() []rule {
	const volumes = "system volumes are encrypted by their VolumeConfig"
	const registries = "registries are separate documents"
	return []rule{
		{"machine.systemDiskEncryption.state", minorVolumeEncryption, 0, "", volumes, moveEncryptionOf("STATE")},
		{"machine.systemDiskEncryption.ephemeral", minorVolumeEncryption, 0, "", volumes, moveEncryptionOf("EPHEMERAL")},
		{"machine.disks", minorVolumeEncryption - 1, 0, "", volumes, keepDisks},
		{"machine.registries.mirrors", minorMultiDocument, 0, "", registries, moveMirrors},
		{"machine.registries.config", minorMultiDocument, 0, "", registries, moveRegistries},
	}
}

// keepDisks leaves machine.disks in place. A document would create new partitions, so disks with data cannot be migrated.
func keepDisks(w *rewriter, f legacyField) {
	w.putBack(f.path, f.key, f.val)
	w.addNote(Hint, f, "machine.disks is deprecated; a UserVolumeConfig creates new partitions, so disks with data are unchanged")
}

func moveEncryptionOf(volume string) func(*rewriter, legacyField) {
	return func(w *rewriter, f legacyField) {
		d := w.ensureDocument("VolumeConfig", volume, allNodes)
		if yamlnode.Get(d.root, "encryption") != nil {
			w.addNote(Hint, f, "the VolumeConfig %s in the same patch sets encryption; Talos rejects having both", volume)
			return
		}
		if f.val.Kind == yaml.MappingNode && yamlnode.Get(f.val, "provider") == nil && !isDelete(f.val) {
			mergeKey(f.val, yamlnode.String("provider"), yamlnode.String("luks2")) // the legacy default; the document has none
		}
		d.set(f.key, f.val, "encryption")
	}
}

// hasEncryptionDocument reports whether the patch sets a volume's encryption in a document too. No version accepts both forms together.
func (w *rewriter) hasEncryptionDocument(path string) bool {
	volume := strings.ToUpper(path[strings.LastIndexByte(path, '.')+1:])
	return slices.ContainsFunc(w.docs, func(d *document) bool {
		return d.kind == "VolumeConfig" && d.name == volume && yamlnode.Get(d.root, "encryption") != nil
	})
}

func moveMirrors(w *rewriter, f legacyField) {
	for i, p := range keyValuePairs(f.val) {
		if isDelete(f.val) {
			return
		}
		if isDelete(p[1]) {
			w.deleteGenerated("RegistryMirrorConfig", p[0].Value, allNodes, p[0])
			continue
		}

		d := w.ensureDocument("RegistryMirrorConfig", p[0].Value, allNodes)
		d.adoptKeyComments(i, f.key, p[0])
		_, override := yamlnode.Delete(p[1], "overridePath")
		key, endpoints := yamlnode.Delete(p[1], "endpoints")
		list := yamlnode.List()
		for _, e := range yamlnode.Items(endpoints) {
			url := *e
			entry := yamlnode.Mapping(yamlnode.String("url"), &url)
			entry.HeadComment, url.HeadComment = e.HeadComment, ""
			if override != nil {
				entry.Content = append(entry.Content, yamlnode.String("overridePath"), yamlnode.Clone(override))
			}
			list.Content = append(list.Content, entry)
		}

		if len(list.Content) > 0 {
			d.set(key, list, "endpoints")
		} else if override != nil {
			w.addNote(ByHand, f, "overridePath is now per endpoint: set it next to each url of %s", p[0].Value)
		}

		if key, skip := yamlnode.Delete(p[1], "skipFallback"); skip != nil {
			d.set(key, skip, "skipFallback")
		}
	}
}

// adoptKeyComments copies the comments of the key inner to the top of the document. For the first key (i is 0), it includes the
// comments of the parent key outer.
func (d *document) adoptKeyComments(i int, outer, inner *yaml.Node) {
	text := inner.HeadComment
	if i == 0 {
		text = joinComments(outer.HeadComment, text)
	}
	d.root.Content[0].HeadComment = joinComments(d.root.Content[0].HeadComment, text)
	if inner.LineComment != "" {
		d.root.Content[0].HeadComment = joinComments(d.root.Content[0].HeadComment, inner.LineComment)
	}
}

func moveRegistries(w *rewriter, f legacyField) {
	for i, p := range keyValuePairs(f.val) {
		comment := func(d *document) {
			if p[0] != nil { // the comments go to a registry's first document
				d.adoptKeyComments(i, f.key, p[0])
			}
			p[0] = nil
		}
		host := p[0].Value

		if isDelete(f.val) {
			return
		}
		if isDelete(p[1]) {
			w.deleteGenerated("RegistryAuthConfig", host, allNodes, p[0])
			w.deleteGenerated("RegistryTLSConfig", host, allNodes, nil)
			continue
		}

		if key, auth := yamlnode.Delete(p[1], "auth"); auth != nil {
			d := w.ensureDocument("RegistryAuthConfig", host, allNodes)
			comment(d)
			w.copyToRoot(d, legacyField{path: f.path, key: key, val: auth, line: key.Line})
		}

		if key, tls := yamlnode.Delete(p[1], "tls"); tls != nil {
			d := w.ensureDocument("RegistryTLSConfig", host, allNodes)
			comment(d)
			w.moveTLS(d, legacyField{path: f.path, key: key, val: tls, line: key.Line})
		}
	}
}

// moveTLS moves a registry's TLS settings. The document takes PEM instead of base64-encoded PEM.
func (w *rewriter) moveTLS(d *document, f legacyField) {
	for _, p := range keyValuePairs(f.val) {
		switch p[0].Value {
		case "ca":
			d.set(p[0], w.decodePEMNode(f, p[1]), "ca")
		case "clientIdentity":
			for _, c := range keyValuePairs(p[1]) {
				name := map[string]string{"crt": "cert", "key": "key"}[c[0].Value]
				d.set(renamedKey(c[0], name), w.decodePEMNode(f, c[1]), "clientIdentity", name)
			}
		default:
			d.set(p[0], p[1], p[0].Value)
		}
	}
}

func (w *rewriter) decodePEMNode(f legacyField, n *yaml.Node) *yaml.Node {
	text, ok := decodeBase64PEM(n.Value)
	if !ok {
		w.addNote(ByHand, f, "a certificate or key in a variable must now be PEM, not base64")
		return n
	}
	c := *n
	c.Value, c.Tag, c.Style = text, "!!str", yaml.LiteralStyle
	return &c
}
