package yamlnode

import (
	"cmp"
	"errors"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/limit"
)

// JSONPrefix goes before a large JSON text. It tells the scanner that the text is not a key, so that it need not queue all of it.
const JSONPrefix = "--- "

const tokensPerNode = 3 // at most, apart from anchors and tags: a separator and two brackets

// A stream feeds a text to the library, and stops it in the middle of a document that is too large. Counting afterwards would be
// too late: the library needs 400 MB for a flat list of 1 MiB.
type stream struct {
	parser   *Parser
	text     string
	offset   int
	loader   *yaml.Loader
	exceeded error

	// The library has no limit on nodes and no API for tokens, so these are private fields of its scanner, read by reflection.
	// Counting bytes instead would refuse long block scalars, such as inline manifests.
	parsedTokens, queuedTokens reflect.Value
	firstToken                 int64 // of the current document
}

func newStream(p *Parser, text string) *stream {
	s := &stream{parser: p, text: text}
	s.loader, _ = yaml.NewLoader(s, yaml.WithV3Defaults(), yaml.WithPlugin(limit.New(limit.DepthFunc(s.checkDepth)))) // valid options
	s.findCounters(s.loader)
	return s
}

func (s *stream) findCounters(loader any) {
	scanner := field(field(reflect.ValueOf(loader), "composer"), "Parser")
	s.parsedTokens, s.queuedTokens = field(scanner, "tokens_parsed"), field(scanner, "tokens")
}

// field returns a field of a struct or of a pointer to one, or the zero Value.
func field(v reflect.Value, name string) reflect.Value {
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return v.FieldByName(name)
}

// next returns the next document node, or io.EOF.
func (s *stream) next() (doc *yaml.Node, err error) {
	if !s.parsedTokens.CanInt() || s.queuedTokens.Kind() != reflect.Slice {
		// Check ignores any other kind of error, and would let the text pass.
		return nil, exceeded(0, "use a release build", "this build cannot enforce input limits with its version of the YAML library")
	}
	defer func() {
		if recover() != nil { // the library panics on some malformed input
			err = errors.New("the YAML cannot be parsed")
		}
	}()
	doc, s.firstToken = &yaml.Node{}, s.parsedTokens.Int()
	err = s.loader.Load(doc)
	if e, ok := errors.AsType[*yaml.LoadError](err); ok && s.exceeded != nil {
		AsLimit(s.exceeded).Line = cmp.Or(e.Mark.Line, 1+strings.Count(s.text[:s.offset], "\n"))
	}
	return doc, cmp.Or(s.exceeded, err)
}

func (s *stream) checkDepth(depth int, _ *limit.DepthContext) error {
	if depth > s.parser.limits.depth {
		s.exceeded = s.parser.tooDeep(0)
	}
	return s.exceeded
}

// Read is called by the library for every 512 bytes.
func (s *stream) Read(buffer []byte) (int, error) {
	p := s.parser
	// The scanner queues all tokens of a { } or [ ] that might turn out to be a key, such as a whole JSON document.
	maxQueued := p.scaled(max(p.limits.nodes, File.nodes))
	switch {
	case int(s.parsedTokens.Int()-s.firstToken) > p.scaled(p.limits.nodes)*tokensPerNode:
		s.exceeded = p.tooManyNodes(0)
	case s.queuedTokens.Len() > maxQueued:
		s.exceeded = exceeded(0, splitHint, "there are more than %d keys and values in one { } or [ ]", maxQueued/tokensPerNode)
	case s.offset == len(s.text):
		return 0, io.EOF
	}
	n := copy(buffer, s.text[s.offset:])
	s.offset += n
	return n, s.exceeded
}
