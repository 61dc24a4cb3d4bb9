package diff

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Format formats a diff for display, by document and field. If v is not nil, it adds the effect of each change on a node. The
// output is deterministic.
//
//	~ machine and cluster (v1alpha1)
//	    ~ machine.network.interfaces[eth0].mtu: 1500 -> 1400
//	    ~ machine.features.diskQuotaSupport: true -> false  # reboot: Talos v1.13 applies it with a reboot only
//	+ KmsgLogConfig remote
//	    + url: tcp://10.5.0.1:5140/
func Format(d *Diff, v *Prediction) string {
	if d.Empty() && (v == nil || len(v.Outcomes) == 0) {
		return "No changes.\n"
	}
	var b strings.Builder
	next := 0
	printed := map[string]bool{}
	note := func() string {
		if v == nil || next >= len(v.Outcomes) {
			return ""
		}
		next++
		return v.Outcomes[next-1].formatNote(printed)
	}
	for _, doc := range d.Documents {
		fmt.Fprintf(&b, "%s %s", opSymbol(doc.Op), sanitizeLine(doc.Title()))
		if len(doc.Changes) == 0 {
			b.WriteString(note())
		}
		b.WriteByte('\n')
		for _, c := range doc.Changes {
			c.write(&b, note())
		}
	}

	if v != nil {
		for _, o := range v.Outcomes[min(next, len(v.Outcomes)):] {
			fmt.Fprintf(&b, "~ %s%s\n", o.Path, o.formatNote(printed))
		}
		b.WriteString(v.Summary() + "\n")
	}
	return b.String()
}

func opSymbol(op Op) string {
	switch op {
	case Added:
		return "+"
	case Removed:
		return "-"
	}
	return "~"
}

// formatNote returns the trailing comment for a change that does not simply take effect. It prints each reason only once.
func (o *Outcome) formatNote(printed map[string]bool) string {
	if o.Effect == Immediate && o.Reason == "" {
		return ""
	}
	text := "  # " + strings.ReplaceAll(string(o.Effect), "-", " ")
	if len(o.Services) > 0 {
		text += " of " + strings.Join(o.Services, ", ")
	}
	if o.Reason != "" && !printed[o.Reason] {
		printed[o.Reason] = true
		text += ": " + o.Reason
	}
	return sanitizeLine(text)
}

// Summary describes the overall effect on a node in one or two sentences.
func (p *Prediction) Summary() string {
	var parts []string
	switch {
	case p.RefusalReason != "":
		return "Nodes reject this config: " + p.RefusalReason + "."
	case p.FatalReason != "":
		return "Rejected for running nodes: " + p.FatalReason + "."
	case p.Reboots:
		parts = append(parts, "Requires a reboot: Talos "+p.TalosVersion+" reboots the node when this is applied.")
	case p.PendingReboot:
		parts = append(parts, "Marked changes take effect only after a reboot. Applying reboots the node unless you choose another mode.")
	default:
		parts = append(parts, "Needs no reboot.")
	}
	if len(p.Services) > 0 && !p.Reboots {
		parts = append(parts, "Restarts "+strings.Join(p.Services, ", ")+".")
	}
	return strings.Join(parts, " ")
}

const (
	changeIndent = "    "
	detailIndent = "        "
)

func (c *Change) write(b *strings.Builder, note string) {
	prefix := changeIndent + opSymbol(c.Op) + " " + sanitizeLine(cmp.Or(c.Path, "documents"))
	before, after := formatInlinePair(c.Old, c.New)
	switch {
	case c.Secret && c.Op == Changed && before == after:
		fmt.Fprintf(b, "%s: %s -> another%s\n", prefix, before, note)
	case c.Op == Added && after != "":
		fmt.Fprintf(b, "%s: %s%s\n", prefix, after, note)
	case c.Op == Removed && before != "":
		fmt.Fprintf(b, "%s: %s%s\n", prefix, before, note)
	case c.Op == Moved:
		fmt.Fprintf(b, "%s: order %s -> %s%s\n", prefix, before, after, note)
	case before != "" && after != "":
		fmt.Fprintf(b, "%s: %s -> %s%s\n", prefix, before, after, note)
	default:
		fmt.Fprintf(b, "%s:%s\n", prefix, note)
		for _, line := range formatMultiline(c.Old, c.New) {
			b.WriteString(detailIndent + line + "\n")
		}
	}

	if c.SetBy != "" {
		b.WriteString(detailIndent + "# " + sanitizeLine(c.SetBy) + "\n")
	}
}

// A value longer than maxInlineWidth is cut to its first truncatedWidth bytes.
const (
	maxInlineWidth = 120
	truncatedWidth = 24
)

// formatInline formats a value on one line. It returns "" if the value needs several lines.
func formatInline(v any) string {
	switch v := v.(type) {
	case nil:
		return "none"
	case string:
		if description := describeCertificate(v); description != "" {
			return description
		}
		if strings.Contains(strings.TrimSuffix(v, "\n"), "\n") {
			return ""
		}
		return quoteAndTruncate(v)
	}
	if text := formatFlow(v); len(text) <= maxInlineWidth && !strings.Contains(text, `\n`) {
		return text
	}
	return ""
}

// formatInlinePair formats two values on one line each. For long strings with a common prefix, it shows where they start to differ.
func formatInlinePair(before, after any) (string, string) {
	a, okA := before.(string)
	b, okB := after.(string)
	if !okA || !okB || len(a) <= maxInlineWidth || len(b) <= maxInlineWidth || strings.Contains(a+b, "\n") || describeCertificate(a)+describeCertificate(b) != "" {
		return formatInline(before), formatInline(after)
	}
	same := 0
	for same < len(a) && same < len(b) && a[same] == b[same] {
		same++
	}
	if same < 2*truncatedWidth {
		return formatInline(before), formatInline(after)
	}
	return excerpt(a, same), excerpt(b, same)
}

// excerpt returns the start of a long string and the text around an offset.
func excerpt(s string, offset int) string {
	from, to := offset-truncatedWidth/2, offset+2*truncatedWidth
	for !utf8.RuneStart(s[from]) {
		from--
	}
	out := sanitizeLine(strings.ToValidUTF8(s[:truncatedWidth], "")) + "…" + sanitizeLine(s[from:min(to, len(s))])
	if to < len(s) {
		out += "…"
	}
	return out
}

// describeCertificate returns the subject, expiry and fingerprint of a certificate in PEM or base64-encoded PEM. It returns ""
// for other text.
func describeCertificate(text string) string {
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
		text = string(raw)
	}
	if !strings.HasPrefix(strings.TrimSpace(text), "-----BEGIN CERTIFICATE-----") {
		return ""
	}
	block, rest := pem.Decode([]byte(text))
	if block == nil || len(bytes.TrimSpace(rest)) > 0 {
		return ""
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(block.Bytes)
	return sanitizeLine(fmt.Sprintf("certificate of %s until %s (sha256 %x)", cmp.Or(c.Subject.String(), "no subject"), c.NotAfter.UTC().Format("2006-01-02"), sum[:4]))
}

// formatFlow formats a plain value in YAML flow style.
func formatFlow(v any) string {
	switch v := v.(type) {
	case []any:
		parts := lists.Map(v, formatFlow)
		return "[" + strings.Join(parts, ", ") + "]"
	case map[string]any:
		parts := make([]string, 0, len(v))
		for _, key := range sortedKeys(v) {
			parts = append(parts, quoteAndTruncate(key)+": "+formatFlow(v[key]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case string:
		return quoteAndTruncate(v)
	case nil:
		return "null"
	}
	return fmt.Sprint(v)
}

// quoteAndTruncate quotes a string if YAML would read it as something else. It truncates a long string and adds its length and hash.
func quoteAndTruncate(s string) string {
	if len(s) > maxInlineWidth {
		sum := sha256.Sum256([]byte(s))
		return sanitizeLine(strings.ToValidUTF8(s[:truncatedWidth], "")) + fmt.Sprintf("… (%d bytes, sha256 %x)", len(s), sum[:4])
	}
	if s == "" || strings.TrimSpace(s) != s || strings.ContainsAny(s, "\n\t\"'{}[],#&*|>%@`") || strings.Contains(s, ": ") || strings.Contains(s, " -> ") || sanitizeLine(s) != s || !parsesAsString(s) {
		if isLabel(s) {
			return s
		}
		return strconv.Quote(s)
	}
	return s
}

func parsesAsString(s string) bool {
	var v any
	if yamlnode.Unmarshal([]byte(s), &v, yamlnode.File) != nil {
		return false
	}
	_, isString := v.(string)
	return isString
}

// sanitizeLine replaces the characters that could break or forge a line of output.
func sanitizeLine(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r == '\u2028' || r == '\u2029' || r == '\ufffd' {
			return '?'
		}
		return r
	}, s)
}
