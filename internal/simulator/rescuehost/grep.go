package rescuehost

import (
	"io"
	"regexp"
	"strconv"
	"strings"
)

type grep struct {
	re                                 *regexp.Regexp
	quiet, invert, count, onlyMatching bool
	maxCount                           int
}

func runGrep(c *call) error {
	var g grep
	flags := newFlags()
	flags.BoolVarP(&g.quiet, "quiet", "q", false, "")
	flags.BoolVarP(&g.invert, "invert-match", "v", false, "")
	flags.BoolVarP(&g.count, "count", "c", false, "")
	flags.BoolVarP(&g.onlyMatching, "only-matching", "o", false, "")
	flags.IntVarP(&g.maxCount, "max-count", "m", -1, "")
	extended := flags.BoolP("extended-regexp", "E", false, "")
	fixed := flags.BoolP("fixed-strings", "F", false, "")
	ignoreCase := flags.BoolP("ignore-case", "i", false, "")
	wholeLine := flags.BoolP("line-regexp", "x", false, "")
	noMessages := flags.BoolP("no-messages", "s", false, "")
	flags.BoolP("text", "a", false, "") // every file is read as text
	// Output for several files would need their names.
	if flags.Parse(c.args) != nil || flags.NArg() == 0 || flags.NArg() > 2 && !g.quiet {
		return c.unsupported()
	}

	pattern := translateRegexp(flags.Arg(0), *extended)
	if *fixed {
		pattern = regexp.QuoteMeta(flags.Arg(0))
	}
	if *wholeLine {
		pattern = "^(?:" + pattern + ")$"
	}
	if *ignoreCase {
		pattern = "(?i)" + pattern
	}
	var err error
	if g.re, err = compileLongest(pattern); err != nil {
		return failf(2, "%v", err)
	}
	return g.searchFiles(c, operandsOrStdin(flags.Args()[1:]), *noMessages)
}

// searchFiles stops at the first file with a match. It exits with 1 if there is none, or 2 if a file was unreadable.
func (g grep) searchFiles(c *call, names []string, noMessages bool) error {
	status := 1
	for _, name := range names {
		r, err := c.open(name)
		if err != nil {
			if status = 2; !noMessages {
				c.printError(fileError(2, name, err))
			}
			continue
		}
		if found, err := g.search(c, r); found || err != nil {
			return err
		}
	}
	return exitWith(status)
}

func (g grep) search(c *call, r io.Reader) (found bool, err error) {
	var output []string
	matches := 0
	err = eachLine(r, func(line string) bool {
		if g.re.MatchString(line) == g.invert {
			return true
		}
		if matches++; g.onlyMatching {
			output = append(output, g.re.FindAllString(line, -1)...)
		} else {
			output = append(output, line)
		}
		return !g.quiet && matches != g.maxCount
	})
	if err != nil || g.quiet {
		return matches > 0, err
	}
	if g.count {
		output = []string{strconv.Itoa(matches)}
	}
	return matches > 0, c.printLines(output)
}

// compileLongest compiles a pattern that matches leftmost-longest, as POSIX requires.
func compileLongest(pattern string) (*regexp.Regexp, error) {
	re, err := regexp.Compile(pattern)
	if err == nil {
		re.Longest()
	}
	return re, err
}

// regexpToken matches an escaped character, a bracket expression, or any other character of a POSIX regular expression.
var regexpToken = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\[:\w+:\]|[^\]])*\]|.`)

// translateRegexp converts a basic or extended POSIX regular expression to Go's syntax.
func translateRegexp(pattern string, extended bool) string {
	const operators = "(){}|+?" // a basic expression needs a backslash before them
	var b strings.Builder
	tokens := regexpToken.FindAllString(pattern, -1)
	for i, token := range tokens {
		switch {
		case token[0] == '[': // POSIX has no escapes in brackets
			token = strings.ReplaceAll(token, `\`, `\\`)
		case extended:
		case token[0] == '\\' && strings.ContainsAny(token, operators):
			token = token[1:]
		case strings.ContainsAny(token, operators), token == "^" && i > 0, token == "$" && i < len(tokens)-1:
			token = `\` + token
		}
		b.WriteString(token)
	}
	return b.String()
}
