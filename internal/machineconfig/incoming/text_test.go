package incoming

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

func encodeUTF16(text, mark string, order binary.AppendByteOrder) string {
	out := []byte(mark)
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

// Changes made by editors, terminals and chats are undone, and intentional content is preserved.
func TestTextsAreReadAsEditorsWriteThem(t *testing.T) {
	const patch = "machine:\n  sysctls:\n    vm.nr_hugepages: \"1024\" # für Postgres\n"
	for _, tc := range []struct{ why, raw, want string }{
		{"as it should be", patch, patch},
		{"nothing", "", ""},
		{"UTF-8 with a mark", "\ufeff" + patch, patch},
		{"UTF-16 of Windows", encodeUTF16(patch, "\xff\xfe", binary.LittleEndian), patch},
		{"UTF-16 of others", encodeUTF16(patch, "\xfe\xff", binary.BigEndian), patch},
		{"UTF-16 without a mark", encodeUTF16(patch, "", binary.LittleEndian), patch},
		{"UTF-16 of others without a mark", encodeUTF16(patch, "", binary.BigEndian), patch},
		{"line ends of Windows", strings.ReplaceAll(patch, "\n", "\r\n"), patch},
		{"no line end at last", strings.TrimSuffix(patch, "\n"), strings.TrimSuffix(patch, "\n")},
		{"tabs", "machine:\n\tsysctls:\n\t\ta: \"1\"\n", "machine:\n  sysctls:\n    a: \"1\"\n"},
		{"tabs that may be meant", "machine:\n\tfiles:\n\t- content: |\n\t\t\tall:\n\t\t\t\tmake\n", "machine:\n\tfiles:\n\t- content: |\n\t\t\tall:\n\t\t\t\tmake\n"},
		{"tabs and spaces", "machine:\n\tsysctls:\n        a: b\n", "machine:\n\tsysctls:\n        a: b\n"},
		{"spaces of a web page", strings.ReplaceAll(patch, "  ", "\u00a0 "), patch},
		{"a space of a web page after a colon", "machine:\n  type:\u00a0worker\n", "machine:\n  type: worker\n"},
		{"a wide space in a text", "machine:\n  files:\n    - content: \"10\u00a0000\"\n", "machine:\n  files:\n    - content: \"10\u00a0000\"\n"},
		{"beside a variable", "machine:\u00a0{network: {hostname: ${hostname}}}\n", "machine: {network: {hostname: ${hostname}}}\n"},
		{"fences of Markdown", "```yaml\n" + patch + "```\n", "\n" + patch + "\n"},
		{"fences with a title", "```yaml title=\"patch.yaml\"\n" + patch + "```", "\n" + patch},
		{"a prompt", "$ cat patch.yaml\n" + patch + "$ \n", "\n" + patch + "\n"},
		{"a prompt with a name", "ops@desk:~/talos$ cat patch.yaml\n" + patch + "ops@desk:~/talos$ ", "\n" + patch},
		{"the end of a document", patch + "...\n", patch + "...\n"},
	} {
		if got := string(Normalize([]byte(tc.raw))); got != tc.want {
			t.Errorf("%s:\n%q, want\n%q", tc.why, got, tc.want)
		}
		if got := string(Normalize(Normalize([]byte(tc.raw)))); got != tc.want {
			t.Errorf("%s: read twice it is %q", tc.why, got)
		}
	}
}
