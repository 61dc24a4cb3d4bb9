// Package yamlnode parses all YAML that comes from users, and has the helpers for its nodes. It refuses text whose size, depth or
// aliases would make decoding expensive, so its nodes are safe to walk recursively, and its texts safe to pass to other libraries.
package yamlnode

import (
	"errors"
	"io"
	"iter"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Parse returns the root of each document that is not empty. After an error, it returns the roots before it.
func Parse(text string, limits Limits) ([]*yaml.Node, error) { return NewParser(limits).Parse(text) }

// Check returns a LimitError if text exceeds the limits. It leaves syntax errors to the library that gets the text next.
func Check(text string, limits Limits) error { return NewParser(limits).Check(text) }

// Unmarshal decodes the first document into out, which may be a *yaml.Node. An empty text leaves out unchanged.
func Unmarshal(text []byte, out any, limits Limits) error {
	for doc, err := range NewParser(limits).Documents(string(text)) {
		if err != nil {
			return err
		}
		return doc.Decode(out)
	}
	return nil
}

// UnmarshalStrict is like Unmarshal, but refuses unknown fields and an empty text.
func UnmarshalStrict(text string, out any, limits Limits) error {
	if err := Check(text, limits); err != nil {
		return err
	}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	return decoder.Decode(out)
}

// A Parser parses texts that share their limits, so that many small texts cannot multiply them.
type Parser struct {
	limits Limits

	textSize, documents, nodes, bytes, aliasBytes int

	anchoredNodes int                 // the library keeps them for later documents
	openAnchors   map[*yaml.Node]bool // around the node that is being counted
}

func NewParser(limits Limits) *Parser {
	return &Parser{limits: limits, openAnchors: map[*yaml.Node]bool{}}
}

// Parse is like the package's Parse.
func (p *Parser) Parse(text string) (roots []*yaml.Node, err error) {
	for doc, err := range p.Documents(text) {
		if err != nil {
			return roots, err
		}
		if root := doc.Content[0]; !IsNull(root) {
			roots = append(roots, root)
		}
	}
	return roots, nil
}

// Check is like the package's Check.
func (p *Parser) Check(text string) error {
	for _, err := range p.Documents(text) {
		if AsLimit(err) != nil {
			return err
		}
	}
	return nil
}

// Documents yields each document node, including empty ones, and ends with the first error: a LimitError, or usually a
// yaml.LoadError. It parses one document at a time, so the caller can cancel in between.
func (p *Parser) Documents(text string) iter.Seq2[*yaml.Node, error] {
	return func(yield func(*yaml.Node, error) bool) {
		p.textSize += len(text)
		for s := newStream(p, text); ; {
			if p.limits.perDocument {
				p.nodes = p.anchoredNodes
			}
			doc, err := s.next()
			if err == nil {
				err = p.CheckNode(doc.Content[0])
			}
			if errors.Is(err, io.EOF) || !yield(doc, err) || err != nil {
				return
			}
		}
	}
}
