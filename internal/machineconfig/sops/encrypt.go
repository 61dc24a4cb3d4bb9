package sops

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha512"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
)

// formatVersion is the release of sops whose format Encrypt writes.
const formatVersion = "3.13.1"

// Encrypt returns a document as a SOPS file. It encrypts the values below the keys that match encryptedKeys, or all values if that
// is nil. The document must be a mapping without aliases. Comments below those keys are dropped.
func Encrypt(text []byte, encryptedKeys *regexp.Regexp, recipients []string, now time.Time) ([]byte, error) {
	var doc yaml.Node
	if yaml.Load(text, &doc) != nil || len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return nil, fleet.Errorf(fleet.Invalid, "only one YAML mapping can be encrypted")
	}
	hasAlias := false
	walk(&doc, nil, func(n *yaml.Node, _ []string) { hasAlias = hasAlias || n.Kind == yaml.AliasNode })
	if hasAlias {
		return nil, fleet.Errorf(fleet.Invalid, "YAML with aliases cannot be encrypted")
	}

	key := make([]byte, dataKeySize)
	rand.Read(key)
	c, err := newDataCipher(key)
	if err != nil {
		return nil, err
	}

	encryptedKeys = cmp.Or(encryptedKeys, regexp.MustCompile(".*")) // without a rule, sops would assume unencrypted_suffix
	meta := metadata{EncryptedRegex: encryptedKeys.String(), LastModified: now.UTC().Format(time.RFC3339), Version: formatVersion}
	if meta.Age, err = encryptDataKey(key, recipients); err != nil {
		return nil, err
	}
	meta.MAC = c.encrypt(value{encryptValues(&doc, encryptedKeys, c), "str"}, meta.LastModified)

	var last yaml.Node
	if err := last.Encode(map[string]metadata{metadataKey: meta}); err != nil {
		return nil, err
	}
	doc.Content[0].Content = append(doc.Content[0].Content, last.Content...)
	return yaml.Dump(&doc, yaml.WithIndent(2), yaml.WithLineWidth(-1))
}

// encryptValues encrypts the values in place, and returns their MAC.
func encryptValues(doc *yaml.Node, encryptedKeys *regexp.Regexp, c dataCipher) string {
	mac := sha512.New()
	walk(doc, nil, func(n *yaml.Node, path []string) {
		v := valueOf(n)
		mac.Write([]byte(v.text))
		if !slices.ContainsFunc(path, encryptedKeys.MatchString) {
			return
		}

		for _, commented := range append([]*yaml.Node{n}, n.Content...) {
			commented.HeadComment, commented.LineComment, commented.FootComment = "", "", ""
		}
		if v.text != "" {
			*n = yaml.Node{Kind: yaml.ScalarNode, Value: c.encrypt(v, joinPath(path))}
		}
	})
	return fmt.Sprintf("%X", mac.Sum(nil))
}

// joinPath returns the additional data that binds a ciphertext to its place.
func joinPath(path []string) string { return strings.Join(path, ":") + ":" }

func encryptDataKey(key []byte, recipients []string) (all []encryptedKey, err error) {
	if len(recipients) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "encryption requires a recipient").WithHint("pass an age or SSH public key")
	}
	for _, text := range recipients {
		recipient, err := agekey.ParseRecipient(text)
		if err != nil {
			return nil, err
		}

		var armored bytes.Buffer
		outer := armor.NewWriter(&armored)
		inner, err := age.Encrypt(outer, recipient)
		if err != nil {
			return nil, err
		}
		_, err = inner.Write(key)
		if err := errors.Join(err, inner.Close(), outer.Close()); err != nil {
			return nil, err
		}
		all = append(all, encryptedKey{armored.String(), strings.TrimSpace(text)})
	}
	return all, nil
}
