package sops

import (
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Decrypt returns text with its encrypted documents decrypted and their metadata removed. Every value stays on its line, JSON stays
// JSON, and plain documents keep their bytes. If no document is encrypted, Decrypt does not call keys.
func Decrypt(name string, text []byte, keys func() ([]age.Identity, error)) ([]byte, error) {
	docs := splitDocuments(name, string(text))
	var files [][]*document // a stream may join several SOPS files; the documents of one have the same MAC
	for _, d := range docs {
		if err := d.parse(); err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(files, func(f []*document) bool { return f[0].meta.MAC == d.meta.MAC }); i >= 0 {
			files[i] = append(files[i], d)
		} else if d.meta.MAC != "" {
			files = append(files, []*document{d})
		}
	}

	for _, file := range files {
		if err := decryptFile(file, keys); err != nil {
			return nil, err
		}
	}
	var out []byte
	for _, d := range docs {
		out = append(out, d.text...)
	}
	return out, nil
}

// document is one YAML document of a stream.
type document struct {
	name   string
	offset int // number of lines before it
	text   string
	last   bool

	root *yaml.Node // without the metadata
	meta metadata   // zero if the document is plain
}

// documentStart matches the marker of a document. YAML forbids it inside any value.
var documentStart = regexp.MustCompile(`(?m)^---\s`)

func splitDocuments(name, text string) (docs []*document) {
	start, offset := 0, 0
	for _, marker := range documentStart.FindAllStringIndex(text, -1) {
		d := &document{name: name, offset: offset, text: text[start:marker[0]]}
		docs = append(docs, d)
		start, offset = marker[0], offset+strings.Count(d.text, "\n")
	}
	return append(docs, &document{name: name, offset: offset, text: text[start:], last: true})
}

func (d *document) errorf(line int, format string, args ...any) *fleet.Error {
	return fleet.Errorf(fleet.Invalid, "%s: %s", fmt.Sprintf("%s:%d", d.name, d.offset+line), fmt.Sprintf(format, args...))
}

const restoreHint = "restore the file, and change it only with: sops edit FILE"

// PipeHint returns the command that hints suggest for the files that only sops can decrypt.
func PipeHint() string {
	return "sops decrypt FILE | " + fleet.Command("apply", "", "-f", "-").Command
}

// parse sets root and meta if the document is encrypted.
func (d *document) parse() error {
	if !strings.Contains(d.text, "ENC[AES256_GCM,") {
		return nil
	}
	var doc yaml.Node
	if err := yamlnode.Unmarshal([]byte(d.text), &doc, yamlnode.Fleet); err != nil {
		if e := yamlnode.AsLimit(err); e != nil {
			return d.errorf(e.Line, "%s", e.Reason).WithHint("%s", e.Hint)
		}
		line := 1
		if e, ok := errors.AsType[*yaml.LoadError](err); ok {
			line = e.Mark.Line
		}
		return d.errorf(line, "the encrypted document is not valid YAML").WithHint(restoreHint)
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return nil
	}

	d.root = doc.Content[0]
	for i := 0; i < len(d.root.Content); i += 2 {
		if d.root.Content[i].Value == metadataKey && d.root.Content[i+1].Decode(&d.meta) == nil && d.meta.MAC != "" {
			d.root.Content = slices.Delete(d.root.Content, i, i+2)
			return nil
		}
	}

	// Without this check, a ciphertext would be taken for the secret itself.
	var err error
	walk(d.root, nil, func(n *yaml.Node, _ []string) {
		if err == nil && ciphertextPattern.MatchString(n.Value) {
			err = d.errorf(n.Line, "the value is encrypted, but the document's SOPS metadata is missing or damaged").WithHint(restoreHint)
		}
	})
	return err
}

// decryptFile decrypts the documents of one SOPS file in place.
func decryptFile(docs []*document, keys func() ([]age.Identity, error)) error {
	first := docs[0]
	c, err := first.decryptDataKey(keys)
	if err != nil {
		return err
	}

	mac := sha512.New()
	if first.meta.MACOnlyEncrypted {
		prefix := sha256.Sum256([]byte("sops")) // sops starts this kind of MAC with a constant
		mac.Write(prefix[:])
	}
	for _, d := range docs {
		if err := d.decrypt(c, mac); err != nil {
			return err
		}
	}
	if want, ok := c.decrypt(first.meta.MAC, first.meta.LastModified); !ok || want.text != fmt.Sprintf("%X", mac.Sum(nil)) {
		return first.errorf(first.root.Line, "the file was changed after it was encrypted: its MAC does not match").WithHint(restoreHint)
	}
	return nil
}

func (d *document) decryptDataKey(keys func() ([]age.Identity, error)) (dataCipher, error) {
	switch {
	case len(d.meta.KeyGroups) > 0:
		return dataCipher{}, d.errorf(d.root.Line, "the file is encrypted for key groups, which only sops can combine").WithHint("%s", PipeHint())
	case len(d.meta.Age) == 0:
		return dataCipher{}, d.errorf(d.root.Line, "the file is encrypted for PGP or a key service, not for an age or SSH key").WithHint("%s", PipeHint())
	}
	identities, err := keys()
	if err != nil {
		return dataCipher{}, d.errorf(d.root.Line, "the file is encrypted, and %v", err).WithHint("%s", fleet.AdviceOf(err).Text)
	}

	var recipients []string
	for _, k := range d.meta.Age {
		recipients = append(recipients, k.Recipient)
		if r, err := age.Decrypt(armor.NewReader(strings.NewReader(k.Armored)), identities...); err == nil {
			if key, err := io.ReadAll(r); err == nil {
				return newDataCipher(key)
			}
		}
	}
	return dataCipher{}, d.errorf(d.root.Line, "found no secret key for the file's recipients: %s", fleet.JoinTruncated(recipients, 5)).
		WithHint("set SOPS_AGE_KEY_FILE to the file with the key. Keys are also read from %s. For a key with a passphrase, plugin or command: %s", otherKeyPlaces, PipeHint())
}

// decrypt replaces the document's text, and writes its values to mac.
//
// It recognizes encrypted values by their form, not by encrypted_regex and its siblings. The MAC shows whether that was right.
func (d *document) decrypt(c dataCipher, mac io.Writer) (err error) {
	values := map[string]value{} // by ciphertext
	var paths []string
	walk(d.root, nil, func(n *yaml.Node, path []string) {
		if len(n.Content) > 0 || n == d.root {
			paths = append(paths, joinPath(path))
			return
		}
		if n.Kind == yaml.AliasNode && err == nil { // the MAC would cover its name instead of its value
			err = d.errorf(n.Line, "the file was changed after it was encrypted: sops writes no aliases").WithHint(restoreHint)
		}
		if !ciphertextPattern.MatchString(n.Value) {
			if !d.meta.MACOnlyEncrypted {
				io.WriteString(mac, valueOf(n).text)
			}
			return
		}

		v, ok := c.decrypt(n.Value, joinPath(path))
		if !ok && err == nil {
			err = d.errorf(n.Line, "the encrypted value was changed or moved, or a key above it was renamed").WithHint(restoreHint)
		}
		if v.kind != "comment" {
			io.WriteString(mac, v.text)
		}
		values[n.Value] = v
	})
	if err != nil {
		return err
	}

	// A comment is bound to the mapping around it, which the parser does not tell reliably.
	decryptComment := func(ciphertext string) string {
		for _, path := range paths {
			if v, ok := c.decrypt(ciphertext, path); ok && v.kind == "comment" {
				return v.text
			}
		}
		return ""
	}
	if !d.removeMetadata() || !d.replaceCiphertexts(values, decryptComment) {
		return d.errorf(d.root.Line, "the file is not in the format that sops writes").WithHint("%s", PipeHint())
	}
	return nil
}
