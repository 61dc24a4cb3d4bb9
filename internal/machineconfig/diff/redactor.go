package diff

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Secret is the placeholder for a redacted secret.
const Secret = "[secret]"

// Redactor removes secrets from text such as logs, errors, pages and node responses. It finds the secrets of the configs and
// bundles it was built from, in all their encodings. It also removes anything that looks like a secret: private keys, passwords
// in URLs and authorization headers. The zero value does only the latter. A Redactor is safe for concurrent use.
type Redactor struct {
	replacer   *strings.Replacer // nil without secrets
	patterns   []secretPattern   // secrets with spaces, which YAML may fold, and secrets too short to replace inside words
	words      map[string]string // labels of the secrets that are replaced only as whole words
	anyPattern *strings.Replacer // changes a squeezed text if any of the patterns may match
}

type secretPattern struct {
	secret   *regexp.Regexp
	label    string
	squeezed string // the secret after squeeze
}

// NewRedactor returns a Redactor for the secrets in secrets bundles, machine configs, patches, talosconfigs and kubeconfigs. It
// returns a fleet.Invalid error if a text cannot be parsed, because its secrets are then unknown.
func NewRedactor(texts ...[]byte) (*Redactor, error) {
	secrets, err := CollectSecrets(texts...)
	if err != nil {
		return nil, err
	}
	return RedactorFor(secrets), nil
}

// RedactorFor returns a Redactor for the given secret values.
func RedactorFor(secrets []string) *Redactor {
	return newRedactor(secrets, func(string) string { return Secret })
}

// CollectSecrets returns the secrets in texts. It accepts the same input as NewRedactor.
func CollectSecrets(texts ...[]byte) ([]string, error) {
	var c secretCollector
	for _, text := range texts {
		docs, err := buildTrees(text)
		if err != nil {
			return nil, err
		}
		for _, d := range docs {
			c.collectDocument(d)
		}
	}
	return c.found, nil
}

// maxShortSecretLen is the length up to which a secret is replaced only as a whole word. The password "a" must not blank out a page.
const maxShortSecretLen = 4

// newRedactor returns a Redactor that replaces each secret with its label.
func newRedactor(secrets []string, label func(secret string) string) *Redactor {
	known := map[string]string{}
	r := &Redactor{words: map[string]string{}}
	for _, secret := range secrets {
		if len(secret) <= maxShortSecretLen && wordPattern.FindString(secret) == secret {
			r.words[secret] = label(secret)
			continue
		}
		if len(secret) <= maxShortSecretLen {
			whole := regexp.MustCompile(wordBoundary(secret, true) + regexp.QuoteMeta(secret) + wordBoundary(secret, false))
			r.patterns = append(r.patterns, secretPattern{whole, label(secret), squeeze(secret)})
			continue
		}
		if words := strings.Fields(secret); len(words) > 1 && !strings.HasPrefix(secret, "-----BEGIN ") { // PEM blocks are matched line by line
			for i, word := range words {
				words[i] = regexp.QuoteMeta(word)
			}
			// matches across YAML folding, block scalars and comments
			r.patterns = append(r.patterns, secretPattern{regexp.MustCompile(strings.Join(words, `(?:\s|\\n|\\r|#)+`)), label(secret), squeeze(secret)})
		}
		for _, variant := range secretVariants(secret) {
			if _, duplicate := known[variant]; len(variant) > maxShortSecretLen && !duplicate {
				known[variant] = label(secret)
			}
		}
	}

	var squeezed []string
	for _, p := range r.patterns {
		squeezed = append(squeezed, p.squeezed, " ")
	}
	r.anyPattern = strings.NewReplacer(squeezed...)

	if len(known) == 0 {
		return r
	}
	known[Secret] = Secret // text may be redacted twice, and "secret" may be a secret
	list := make([]string, 0, len(known))
	for variant := range known {
		list = append(list, variant)
	}

	slices.SortFunc(list, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	pairs := make([]string, 0, 2*len(list))
	for _, variant := range list {
		pairs = append(pairs, variant, known[variant])
	}
	r.replacer = strings.NewReplacer(pairs...)
	return r
}

// wordBoundary returns `\b` if the secret starts (or ends) with a word character, and "" otherwise.
func wordBoundary(secret string, start bool) string {
	c := secret[len(secret)-1]
	if start {
		c = secret[0]
	}
	if c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' {
		return `\b`
	}
	return ""
}

// A part of a secret counts as a secret from minFragmentLen on. Secrets longer than maxEncodedSecretLen are not searched for
// inside base64.
const (
	minFragmentLen      = 16
	maxEncodedSecretLen = 16 << 10
)

// secretVariants returns the forms in which a secret may appear: verbatim, decoded, encoded, escaped and line by line.
func secretVariants(secret string) []string {
	out := escapedVariants(secret)
	if raw, err := base64.StdEncoding.DecodeString(secret); err == nil && len(raw) >= minFragmentLen {
		out = append(out, hex.EncodeToString(raw), base64.URLEncoding.EncodeToString(raw), base64.RawURLEncoding.EncodeToString(raw))
		if text := string(raw); strings.Contains(text, "-----BEGIN ") {
			out = append(out, multilineVariants(text)...)
		} else {
			out = append(out, text)
		}
	}
	if strings.Contains(secret, "\n") {
		out = append(out, multilineVariants(secret)...)
	}
	return append(out, base64Variants(secret)...)
}

// multilineVariants returns the forms of a multi-line secret: the whole text, each long line, the body without line breaks, and base64.
func multilineVariants(text string) []string {
	text = strings.TrimSpace(text)
	out := escapedVariants(text)
	body := strings.Builder{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "-----") || len(line) < minFragmentLen {
			if !strings.HasPrefix(line, "-----") {
				body.WriteString(line)
			}
			continue
		}
		body.WriteString(line)
		out = append(out, line, url.QueryEscape(line), url.PathEscape(line), templateEscape(line))
		out = append(out, base64Variants(line)...)
	}
	if body.Len() >= minFragmentLen {
		out = append(out, body.String())
	}
	return append(out, base64.StdEncoding.EncodeToString([]byte(text)), base64.StdEncoding.EncodeToString([]byte(text+"\n")))
}

// escapedVariants returns a secret as escaped in JSON, Go, YAML, URLs and HTML.
func escapedVariants(secret string) []string {
	out := []string{secret}
	if quoted, err := json.Marshal(secret); err == nil {
		out = append(out, stripQuotes(string(quoted)))
		if twiceQuoted, err := json.Marshal(string(quoted)); err == nil {
			out = append(out, strings.TrimSuffix(strings.TrimPrefix(stripQuotes(string(twiceQuoted)), `\"`), `\"`))
		}
	}
	return append(out, stripQuotes(strconv.Quote(secret)), strings.ReplaceAll(secret, "'", "''"),
		strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\t", `\t`).Replace(secret), // JSON without HTML escaping
		url.QueryEscape(secret), url.PathEscape(secret), url.UserPassword("", secret).String()[1:], html.EscapeString(secret), templateEscape(secret))
}

// templateEscape escapes s like html/template.
func templateEscape(s string) string { return strings.ReplaceAll(html.EscapeString(s), "+", "&#43;") }

func stripQuotes(s string) string { return s[1 : len(s)-1] }

// base64Variants returns the forms of a secret inside a longer base64 text, one for each of the three alignments. It drops the
// characters at both ends, which depend on the neighbouring bytes.
func base64Variants(secret string) []string {
	if len(secret) < 6 || len(secret) > maxEncodedSecretLen {
		return nil
	}
	var out []string
	for shift := range 3 {
		text := base64.RawStdEncoding.EncodeToString([]byte("\x00\x00"[:shift] + secret))
		from, to := (shift*8+5)/6, len(text)
		if (len(secret)+shift)%3 != 0 {
			to-- // the last character includes bits of the next byte
		}
		out = append(out, text[from:to], strings.NewReplacer("+", "-", "/", "_").Replace(text[from:to]))
	}
	return out
}

// variableRef matches a patch variable. Its value is the secret, not its name.
var variableRef = regexp.MustCompile(`^\$\{` + fleet.VariableNamePattern + `\}$`)

var labelPattern = regexp.MustCompile(`\[secret(?:-[0-9a-f]+)?\]`)

// String returns text with its secrets redacted.
func (r *Redactor) String(text string) string {
	if r != nil && r.replacer != nil {
		text = r.replacer.Replace(text)
	}
	if r != nil {
		text = r.redactWords(r.redactPatterns(text))
	}
	return redactLookalikes(text)
}

// redactLookalikes removes anything that looks like a secret.
func redactLookalikes(text string) string {
	for _, pattern := range candidatePatterns(text) {
		text = redactFirstGroup(pattern, text)
	}
	return text
}

// redactFirstGroup redacts the first capture group of each match.
func redactFirstGroup(pattern *regexp.Regexp, text string) string {
	var out strings.Builder
	end := 0
	for _, m := range pattern.FindAllStringSubmatchIndex(text, -1) {
		secret, label := text[m[2]:m[3]], Secret
		if known := labelPattern.FindString(secret); known != "" {
			label = known // already partly redacted
		}
		if notSecret[strings.ToLower(strings.TrimSpace(secret))] || variableRef.MatchString(secret) {
			label = secret
		}
		out.WriteString(text[end:m[2]] + label)
		end = m[3]
	}
	if end == 0 {
		return text
	}
	return out.String() + text[end:]
}

func (r *Redactor) Bytes(text []byte) []byte { return []byte(r.String(string(text))) }

// Error redacts the values in the message and hint of an error, and keeps our own wording (see fleet.Message).
// errors.Is, fleet.KindOf and fleet.HintOf still work on the result.
func (r *Redactor) Error(err error) error {
	if err == nil {
		return nil
	}
	plain := fleet.RedactError(err, r.String)
	// The wording may be what identifies a value as a secret, as in "Bearer %s".
	plain.Text, plain.Hint = redactLookalikes(plain.Text), redactLookalikes(plain.Hint)
	for i, at := range plain.Locations {
		plain.Locations[i].Reason = redactLookalikes(at.Reason)
	}
	if plain.Text == err.Error() && plain.Hint == fleet.HintOf(err) {
		return err
	}
	return &redactedError{plain, err}
}

// redactedError is an error without its secrets. It has no Unwrap, because cause still contains them.
type redactedError struct {
	plain fleet.Error
	cause error
}

func (e *redactedError) Error() string        { return e.plain.Text }
func (e *redactedError) Is(target error) bool { return errors.Is(e.cause, target) }

func (e *redactedError) As(target any) bool {
	if to, ok := target.(**fleet.Error); ok {
		*to = &e.plain
		return true
	}
	return false
}
