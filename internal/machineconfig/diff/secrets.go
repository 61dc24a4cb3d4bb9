package diff

import (
	"encoding/base64"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// MayContainSecrets reports whether a config or patch contains secrets or cannot be parsed.
func MayContainSecrets(text []byte) bool {
	docs, err := buildTrees(text)
	var c secretCollector
	for _, d := range docs {
		c.collectDocument(d)
	}
	return err != nil || len(c.found) > 0
}

type secretCollector struct {
	seen  map[string]bool
	found []string
}

func (c *secretCollector) add(secret string) {
	secret = strings.TrimSpace(secret)
	if notSecret[strings.ToLower(secret)] || c.seen[secret] {
		return
	}
	if c.seen == nil {
		c.seen = map[string]bool{}
	}
	c.seen[secret] = true
	c.found = append(c.found, secret)
}

// notSecret lists values that appear in place of a secret: empty values, keywords and redaction markers.
var notSecret = map[string]bool{
	"": true, "null": true, "true": true, "false": true, "~": true, "|": true, ">": true, "|-": true, ">-": true, "{}": true, "[]": true,
	"authentication": true, "authorization": true, // as in "Basic authentication"
	"=":        true, // the padding of base64 that happens to contain a keyword
	"redacted": true, "******": true, "** redacted **": true, "[redacted]": true, strings.ToLower(Secret): true,
}

func (c *secretCollector) collectDocument(d document) { c.collectValue(shapes()[d.kind], nil, d.root) }

func (c *secretCollector) collectValue(s *shape, path []string, v *value) {
	if v.isNull() {
		return
	}
	switch v.kind {
	case kindList:
		for _, item := range v.items {
			c.collectValue(s.field(""), path, item)
		}
	case kindDict:
		c.collectBasicAuth(v)
		if isSecretName(v.get("name").text()) {
			c.add(v.get("value").text()) // a container's environment variable
		}
		for _, key := range v.keys {
			c.collectValue(s.field(key), append(path, key), v.dict[key])
		}
	case kindScalar:
		c.collectText(s, path, v.text())
	}
}

func (c *secretCollector) collectText(s *shape, path []string, text string) {
	if s != nil && s.secret || s.isUntyped() && isSecretAt(path) {
		c.add(text)
		return
	}
	findSecretsByPattern(text, c.add)
	if variable, value, ok := strings.Cut(text, "="); ok && isSecretName(strings.TrimLeft(variable, "-")) && !strings.ContainsAny(variable, " \n") {
		c.add(value)
	}
	if strings.Contains(text, "\n") {
		findSecretAssignments(text, c.add)
		if secretManifest.MatchString(text) {
			c.collectManifests(text)
		}
	}
}

// collectBasicAuth adds the header encoding of a username and password.
func (c *secretCollector) collectBasicAuth(v *value) {
	user, password := v.get("username").text(), v.get("password").text()
	if user != "" && password != "" {
		c.add(base64.StdEncoding.EncodeToString([]byte(user + ":" + password)))
	}
}

// collectManifests adds the data of the Kubernetes Secrets in an inline manifest.
func (c *secretCollector) collectManifests(text string) {
	for doc, err := range yamlnode.NewParser(yamlnode.Stored).Documents(text) {
		if yamlnode.AsLimit(err) != nil { // any value may belong to a Secret
			for _, m := range assignment.FindAllStringSubmatch(text, -1) {
				c.add(m[2])
			}
		}
		var manifest struct {
			Kind       string         `yaml:"kind"`
			Data       map[string]any `yaml:"data"`
			StringData map[string]any `yaml:"stringData"`
		}
		if err != nil || doc.Decode(&manifest) != nil || manifest.Kind != "Secret" {
			continue
		}
		for _, data := range []map[string]any{manifest.Data, manifest.StringData} {
			for _, item := range data {
				if text, ok := item.(string); ok {
					c.add(text)
				}
			}
		}
	}
}
