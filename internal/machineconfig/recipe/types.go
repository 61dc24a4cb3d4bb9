package recipe

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
)

var variableRef = regexp.MustCompile(`\$\{[a-z][a-z0-9_.-]*\}`)

func isSingleVariable(s string) bool { return variableRef.FindString(s) == s && s != "" }

// normalize converts s to the canonical form of a type, or returns the reason why it is invalid.
func (p *Parameter) normalize(typ Type, s string) (normalized, reason string) {
	if typ == TypeText || typ == TypeCertificates {
		s = strings.ReplaceAll(s, "\r\n", "\n")
		if reason := textProblem(s); reason != "" || typ == TypeText {
			return s, reason
		}
		return s, certificatesProblem(s)
	}

	if typ != TypeSecret {
		s = strings.TrimSpace(s)
	}
	if reason := singleLineProblem(s); reason != "" {
		return s, reason
	}

	switch typ {
	case TypeInt:
		return p.normalizeInt(s)
	case TypeAddress:
		return s, addressProblem(s)
	case TypePrefix:
		return s, prefixProblem(s)
	case TypeURL:
		return s, p.urlProblem(s)
	case TypeDisk:
		_, err := cel.ParseBooleanExpression(s, celenv.DiskLocator())
		return s, describeCELError(err)
	case TypeMember:
		_, err := cel.ParseBooleanExpression(s, celenv.MemberVolumeLocator())
		return s, describeCELError(err)
	case TypeMAC:
		if isSingleVariable(s) {
			return s, ""
		}
		mac, err := net.ParseMAC(s)
		if err != nil || len(mac) != 6 {
			return s, "not a MAC address"
		}
		return mac.String(), ""
	}

	return s, ""
}

// singleLineProblem returns why s is not a single line of text, or "".
func singleLineProblem(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' }) {
		return "contains line breaks or control characters"
	}
	return textProblem(s)
}

// textProblem returns why s is not plain text, or "".
func textProblem(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsControl(r) && r != '\n' && r != '\t' || r == unicode.ReplacementChar
	}) {
		return "contains non-text characters"
	}
	return ""
}

func (p *Parameter) normalizeInt(s string) (string, string) {
	if isSingleVariable(s) {
		return s, ""
	}
	n, err := strconv.Atoi(s)
	switch {
	case err != nil:
		return s, "not an integer"
	case p.Min != nil && n < *p.Min:
		return s, "too small"
	case p.Max != nil && n > *p.Max:
		return s, "too big"
	}
	return strconv.Itoa(n), ""
}

// addressProblem returns why s is not an IP address, or "". If s contains variables, it checks only the other characters.
func addressProblem(s string) string {
	if variableRef.MatchString(s) {
		return addressCharactersProblem(s)
	}
	if a, err := netip.ParseAddr(s); err != nil || a.Zone() != "" {
		return "not an IP address"
	}
	return ""
}

func prefixProblem(s string) string {
	if variableRef.MatchString(s) {
		if !strings.Contains(s, "/") && !isSingleVariable(s) {
			return "missing prefix length"
		}
		return addressCharactersProblem(s)
	}
	if _, err := netip.ParsePrefix(s); err != nil {
		return "not an IP address with a prefix length"
	}
	return ""
}

var addressCharacters = regexp.MustCompile(`^[0-9a-fA-F.:/]*$`)

func addressCharactersProblem(s string) string {
	if !addressCharacters.MatchString(variableRef.ReplaceAllString(s, "")) {
		return "contains characters that are invalid in an address"
	}
	return ""
}

// describeCELError returns the reason why a disk expression is invalid, or "" if err is nil.
func describeCELError(err error) string {
	if err != nil {
		first, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "ERROR: <input>:"), "\n")
		return "invalid expression: " + first
	}
	return ""
}

func (p *Parameter) urlProblem(s string) string {
	u, err := url.Parse(variableRef.ReplaceAllString(s, "1"))
	switch {
	case err != nil || u.Hostname() == "":
		return "not a URL with a host"
	case !slices.Contains(p.Schemes, u.Scheme):
		return fmt.Sprintf("unsupported scheme %s://", u.Scheme)
	case u.User != nil:
		return "contains a username, which would be exposed"
	case p.RequiresPort && u.Port() == "":
		return "missing port"
	case p.RequiresPort && (u.Path != "" && u.Path != "/" || u.RawQuery != ""):
		return "must not have a path"
	}
	return ""
}

// certificatesProblem returns why s is not a list of PEM certificates, or "". It rejects private keys, which would become public.
func certificatesProblem(s string) string {
	n := 0
	for rest := []byte(s); ; n++ {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			break
		}
		if b.Type != "CERTIFICATE" {
			return fmt.Sprintf("unexpected PEM block %q", b.Type)
		}
		if _, err := x509.ParseCertificate(b.Bytes); err != nil {
			return "contains an invalid certificate"
		}
	}
	if n == 0 {
		return "contains no certificate"
	}
	return ""
}

// checkVersionsAndDefault checks the version bounds, and that the default is valid on every version.
func (p *Parameter) checkVersionsAndDefault() error {
	for _, v := range p.Values {
		if err := v.validate(); err != nil {
			return err
		}
	}
	if err := p.VersionRange.validate(); err != nil || p.Default == nil {
		return err
	}
	for minor := oldestMinor; minor <= oldestMinor+50; minor++ {
		if _, problem := p.parse(minor, p.Default); problem != nil {
			return fmt.Errorf("its default: %s", problem.Text)
		}
	}
	return nil
}

func (p *Parameter) newProblem(text, hint string) *Problem {
	return &Problem{Parameter: p.Name, Text: text, Hint: hint}
}

// displayValue quotes a value for an error message, unless it may be a secret.
func (p *Parameter) displayValue(s string) string {
	switch {
	case p.Secret:
		return "the value"
	case len(s) > 60 || strings.Contains(s, "\n") || strings.Contains(s, "@"): // a password may precede the @
		return "the input"
	}
	return strconv.Quote(s)
}

// validValuesHint describes the values that the parameter accepts.
func (p *Parameter) validValuesHint() string {
	if p.PatternHint != "" {
		return p.PatternHint
	}
	typ := p.Type
	if typ == TypeList || typ == TypeMap {
		typ = p.ElementType
	}

	form := map[Type]string{
		TypeString: "one line of text", TypeText: "text", TypeSecret: "one line of text", TypeBool: "true or false", TypeAddress: "an IP address like 203.0.113.7",
		TypePrefix: "an address with prefix length like 10.0.0.7/24", TypeMAC: "a MAC address like 0c:9d:92:11:22:33",
		TypeCertificates: "PEM certificates, starting with -----BEGIN CERTIFICATE-----",
		TypeDisk:         `an expression like !system_disk && disk.transport == "nvme"`, TypeMember: `an expression like disk.transport == "nvme" && disk.size > 100u * GiB`,
	}[typ]
	switch typ {
	case TypeInt:
		form = p.formatBounds()
	case TypeEnum:
		form = p.formatEnumValues(oldestMinor)
	case TypeURL:
		form = "a URL like " + p.Schemes[0] + "://host:5000"
	}

	switch p.Type {
	case TypeList:
		return "use a list, one per line or comma-separated; each is " + form
	case TypeMap:
		return "use key=value, one per line or comma-separated; each value is " + form
	}
	return "use " + form
}

func (p *Parameter) formatBounds() string {
	switch {
	case p.Min != nil && p.Max != nil:
		return fmt.Sprintf("a number from %d to %d", *p.Min, *p.Max)
	case p.Min != nil:
		return fmt.Sprintf("a number of at least %d", *p.Min)
	}
	return "an integer"
}
