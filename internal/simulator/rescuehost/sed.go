package rescuehost

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// runSed knows the options -n and -i, the command s with the flags g and p, groups, negation, and the addresses /RE/ and $.
func runSed(c *call) error {
	flags := newFlags()
	quiet := flags.BoolP("quiet", "n", false, "")
	inPlace := flags.BoolP("in-place", "i", false, "")
	if flags.Parse(c.args) != nil || flags.NArg() == 0 || *inPlace && flags.NArg() != 2 {
		return c.unsupported()
	}
	parser := sedParser{rest: flags.Arg(0)}
	commands, err := parser.parseCommands(false)
	if err != nil {
		return failf(1, "-e expression #1: %v", err)
	}
	in, err := c.openInput(flags.Args()[1:])
	if err != nil {
		return failf(2, "can't read %v", err)
	}
	lines, err := readLines(in)
	if err != nil {
		return err
	}

	var state sedState
	for i, line := range lines {
		state.line, state.isLast = line, i == len(lines)-1
		state.run(commands)
		if !*quiet {
			state.print()
		}
	}
	if !*inPlace {
		return c.printf("%s", state.output)
	}
	if err := c.writeFile(flags.Arg(1), state.output); err != nil {
		return fileError(4, "couldn't write "+flags.Arg(1), err)
	}
	return nil
}

// sedCommand is a substitution, or a group of commands if pattern is nil.
type sedCommand struct {
	from, to sedAddress // nil if absent
	negated  bool
	inRange  bool // from has matched, and to has not yet

	pattern       *regexp.Regexp
	replacement   string
	global, print bool
	group         []*sedCommand
}

// sedAddress reports whether it selects the current line.
type sedAddress func(*sedState) bool

type sedState struct {
	line   string
	isLast bool
	output []byte
}

func (s *sedState) print() { s.output = append(s.output, s.line+"\n"...) }

func (s *sedState) run(commands []*sedCommand) {
	for _, c := range commands {
		switch {
		case c.selects(s) == c.negated:
		case c.pattern == nil:
			s.run(c.group)
		default:
			s.substitute(c)
		}
	}
}

func (c *sedCommand) selects(s *sedState) bool {
	switch {
	case c.from == nil:
		return true
	case c.to == nil:
		return c.from(s)
	case c.inRange:
		c.inRange = !c.to(s)
		return true
	}
	c.inRange = c.from(s)
	return c.inRange
}

func (s *sedState) substitute(c *sedCommand) {
	limit := 1
	if c.global {
		limit = -1
	}
	matches := c.pattern.FindAllStringSubmatchIndex(s.line, limit)
	if matches == nil {
		return
	}

	var line []byte
	end := 0
	for _, m := range matches {
		line = append(line, s.line[end:m[0]]...)
		line = c.pattern.ExpandString(line, c.replacement, s.line, m)
		end = m[1]
	}
	s.line = string(line) + s.line[end:]
	if c.print {
		s.print()
	}
}

var replacementToken = regexp.MustCompile(`\\.|[&$]`)

// translateReplacement converts & and \1 to the syntax of regexp.Expand.
func translateReplacement(text string) string {
	return replacementToken.ReplaceAllStringFunc(text, func(token string) string {
		switch last := token[len(token)-1:]; {
		case token == "&":
			return "${0}"
		case token == `\n`:
			return "\n"
		case last == "$":
			return "$$"
		case last >= "0" && last <= "9":
			return "${" + last + "}"
		default:
			return last
		}
	})
}

type sedParser struct {
	rest string // the part of the script that is not parsed yet
}

func (p *sedParser) consume(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

// parseCommands parses up to the end of the script, or up to the } of a group.
func (p *sedParser) parseCommands(inGroup bool) ([]*sedCommand, error) {
	var all []*sedCommand
	for {
		p.rest = strings.TrimLeft(p.rest, " \t\n;")
		if inGroup && p.consume("}") || !inGroup && p.rest == "" {
			return all, nil
		}
		c, err := p.parseCommand()
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
}

func (p *sedParser) parseCommand() (c *sedCommand, err error) {
	c = &sedCommand{}
	if c.from, err = p.parseAddress(); err != nil {
		return nil, err
	}
	if c.from != nil && p.consume(",") {
		if c.to, err = p.parseAddress(); err != nil {
			return nil, err
		}
	}
	c.negated = p.consume("!")

	if p.consume("{") {
		c.group, err = p.parseCommands(true)
		return c, err
	}
	if len(p.rest) < 2 || !p.consume("s") {
		return nil, fmt.Errorf("command not simulated: %q", p.rest)
	}
	delimiter := p.rest[:1]
	p.consume(delimiter)
	if c.pattern, err = p.parsePattern(delimiter); err != nil {
		return nil, err
	}
	replacement, err := p.readUntil(delimiter, escapedOrAny)
	c.replacement, c.global, c.print = translateReplacement(replacement), p.consume("g"), p.consume("p")
	return c, err
}

// parseAddress returns nil if no address follows.
func (p *sedParser) parseAddress() (sedAddress, error) {
	switch {
	case p.consume("$"):
		return func(s *sedState) bool { return s.isLast }, nil
	case p.consume("/"):
		re, err := p.parsePattern("/")
		return func(s *sedState) bool { return re.MatchString(s.line) }, err
	}
	return nil, nil
}

func (p *sedParser) parsePattern(delimiter string) (*regexp.Regexp, error) {
	pattern, err := p.readUntil(delimiter, regexpToken)
	if err != nil {
		return nil, err
	}
	return compileLongest(translateRegexp(pattern, false))
}

var escapedOrAny = regexp.MustCompile(`(?s)\\.|.`)

// readUntil returns the tokens before the delimiter, and consumes them with it. An escaped delimiter loses its backslash.
func (p *sedParser) readUntil(delimiter string, tokens *regexp.Regexp) (string, error) {
	var text strings.Builder
	for !p.consume(delimiter) {
		token := tokens.FindString(p.rest)
		if token == "" {
			return "", errors.New("unterminated command")
		}
		p.consume(token)
		if token == `\`+delimiter {
			token = delimiter
		}
		text.WriteString(token)
	}
	return text.String(), nil
}
