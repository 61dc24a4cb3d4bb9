package diff

import "regexp"

var (
	privateKeyBegin = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----`)
	privateKeyEnd   = regexp.MustCompile(`-----END [A-Z0-9 ]*PRIVATE KEY-----`)
)

// Lines redacts a text line by line, preserving comments and line numbers.
func (r *Redactor) Lines(lines []string) []string {
	out := make([]string, len(lines))
	inKey := false
	for i, line := range lines {
		begins := privateKeyBegin.MatchString(line)
		if out[i] = r.String(line); inKey || begins && !privateKeyEnd.MatchString(line) {
			out[i] = Secret
		}
		inKey = (inKey || begins) && !privateKeyEnd.MatchString(line)
	}
	return out
}
