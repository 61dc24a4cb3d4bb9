// Package sops reads and writes SOPS files (https://getsops.io) in YAML and JSON, for age and SSH recipients.
//
// A file has one random data key, encrypted to each recipient. The data key encrypts each value with AES-256-GCM, bound to the keys
// above the value. A MAC covers the values of all documents in their order. Each document repeats the metadata under the key "sops".
//
// The package supports no key service, PGP or key groups. Its errors never quote a value.
package sops

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"go.yaml.in/yaml/v4"
)

const (
	metadataKey = "sops"
	dataKeySize = 32
	nonceSize   = 32
)

// metadata holds the fields of a file's metadata that this package uses.
type metadata struct {
	Age              []encryptedKey `yaml:"age"`
	KeyGroups        []any          `yaml:"key_groups,omitempty"`
	EncryptedRegex   string         `yaml:"encrypted_regex,omitempty"`
	LastModified     string         `yaml:"lastmodified"`
	MAC              string         `yaml:"mac"`
	MACOnlyEncrypted bool           `yaml:"mac_only_encrypted,omitempty"`
	Version          string         `yaml:"version"`
}

// encryptedKey is the data key, encrypted to one recipient.
type encryptedKey struct {
	Armored   string `yaml:"enc"`
	Recipient string `yaml:"recipient"`
}

// value is a scalar or a comment in the form that SOPS encrypts and hashes.
type value struct {
	text string
	kind string // str, int, float, bool, time, bytes or comment
}

// valueOf returns the value of a scalar. Its text is empty for null.
func valueOf(n *yaml.Node) value {
	var decoded any
	if n.Kind != yaml.ScalarNode || n.Decode(&decoded) != nil {
		return value{n.Value, "str"}
	}
	switch v := decoded.(type) {
	case nil:
		return value{}
	case string:
		return value{v, "str"}
	case int:
		return value{strconv.Itoa(v), "int"}
	case float64:
		return value{strconv.FormatFloat(v, 'f', -1, 64), "float"}
	case time.Time:
		return value{v.Format(time.RFC3339Nano), "time"}
	case bool:
		if v {
			return value{"True", "bool"}
		}
		return value{"False", "bool"}
	}
	return value{n.Value, "str"}
}

// walk calls visit for n and every node below it but the keys, in the order of the text. path holds the keys above the node.
func walk(n *yaml.Node, path []string, visit func(n *yaml.Node, path []string)) {
	visit(n, path)
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			walk(child, path, visit)
		} else if i%2 == 1 {
			walk(child, append(path, n.Content[i-1].Value), visit)
		}
	}
}

const ciphertextSyntax = `ENC\[AES256_GCM,data:([^,\s]*),iv:([^,\s]*),tag:([^,\s]*),type:(\w+)\]`

var ciphertextPattern = regexp.MustCompile(`^` + ciphertextSyntax + `$`)

// dataCipher encrypts and decrypts values with a file's data key.
type dataCipher struct{ aead cipher.AEAD }

func newDataCipher(key []byte) (dataCipher, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return dataCipher{}, err
	}
	aead, err := cipher.NewGCMWithNonceSize(block, nonceSize)
	return dataCipher{aead}, err
}

func (c dataCipher) encrypt(v value, additionalData string) string {
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	sealed := c.aead.Seal(nil, nonce, []byte(v.text), []byte(additionalData))

	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("ENC[AES256_GCM,data:%s,iv:%s,tag:%s,type:%s]", encode(sealed[:len(v.text)]), encode(nonce), encode(sealed[len(v.text):]), v.kind)
}

func (c dataCipher) decrypt(ciphertext, additionalData string) (v value, ok bool) {
	match := ciphertextPattern.FindStringSubmatch(ciphertext)
	if match == nil {
		return value{}, false
	}
	// Damaged base64 decodes to a part of the bytes, which Open rejects.
	data, _ := base64.StdEncoding.DecodeString(match[1])
	nonce, _ := base64.StdEncoding.DecodeString(match[2])
	tag, _ := base64.StdEncoding.DecodeString(match[3])
	if len(nonce) != nonceSize {
		return value{}, false
	}
	text, err := c.aead.Open(nil, nonce, append(data, tag...), []byte(additionalData))
	v = value{string(text), match[4]}
	return v, err == nil && v.fitsKind()
}

var unquotedSyntax = map[string]*regexp.Regexp{
	"int":     regexp.MustCompile(`^-?\d+$`),
	"float":   regexp.MustCompile(`^([-\d.]+|[+-]Inf|NaN)$`),
	"bool":    regexp.MustCompile(`^(?i:true|false)$`),
	"time":    regexp.MustCompile(`^\d[\d:.TZ+-]+$`),
	"comment": regexp.MustCompile(`^[^\r\n\x{85}\x{2028}\x{2029}]*$`),
}

// fitsKind reports whether the text can be of its kind. Nothing authenticates the kind, and a string under another kind would be
// written without quotes, where it could add fields.
func (v value) fitsKind() bool {
	syntax, unquoted := unquotedSyntax[v.kind]
	return !unquoted || syntax.MatchString(v.text)
}
