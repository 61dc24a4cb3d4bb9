package yamlnode

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Limits bound all texts of one Parser together. docs/reference/limits.md lists them for users.
type Limits struct {
	nodes       int  // keys, values, lists and mappings as typed, for each MiB of text
	perDocument bool // nodes counts each document alone, because the caller keeps none
	aliasBytes  int  // that aliases add, with nodeSize for each node
	depth       int

	// The following are unlimited if zero.
	keys      int // of one mapping; to decode it, the library compares each key with every other
	documents int
	bytes     int // of the values with their indentation, when they are written out
}

// Limits that also apply outside this package.
const (
	MaxDepth     = 100
	MaxKeys      = 5_000
	MaxDocuments = 1_000
)

var (
	// Patch limits a new patch or machine config, which Talos' library processes many times for each server.
	Patch = Limits{nodes: 50_000, aliasBytes: 1 << 20, depth: MaxDepth, keys: MaxKeys, documents: MaxDocuments, bytes: 16 << 20}
	// File limits other new input: Kubernetes manifests, schematics, secrets and the files of other tools.
	File = Limits{nodes: 120_000, aliasBytes: 4 << 20, depth: MaxDepth, keys: MaxKeys, bytes: 64 << 20}
	// Fleet limits the documents of plan and apply. Their nodes must be walked, never decoded.
	Fleet = Limits{nodes: 120_000, perDocument: true, aliasBytes: 32 << 20, depth: MaxDepth}
	// Adopted limits the machine config from which an administrator restores or adopts a cluster. It may hold stored patches.
	Adopted = Limits{nodes: 120_000, aliasBytes: 1 << 20, depth: 1_000, keys: 20_000, documents: 5_000, bytes: 16 << 20}
	// Stored is for text that has passed other limits, runs on a node, or was saved before there were any limits.
	Stored = Limits{nodes: 1_000_000, aliasBytes: 32 << 20, depth: 10_000}
)

const (
	maxScaledSize   = 4 << 20 // a longer text gets no more nodes
	maxRepeatedKeys = 20      // in one mapping; the library builds an error for each pair of equal keys
	nodeSize        = 32
	indentWidth     = 4

	splitHint = "split it up, or move bulk data to a manifest that you deploy with kubectl, Helm or Flux"
)

// LimitError reports input that exceeds a limit. It never quotes the input.
type LimitError struct {
	Line         int // 0 if unknown
	Reason, Hint string
}

func (e *LimitError) Error() string {
	if e.Line == 0 {
		return e.Reason
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Reason)
}

// AsLimit returns the LimitError in err's chain, or nil.
func AsLimit(err error) *LimitError {
	e, _ := errors.AsType[*LimitError](err)
	return e
}

func exceeded(line int, hint, format string, args ...any) error {
	return &LimitError{Line: line, Reason: fmt.Sprintf(format, args...), Hint: hint}
}

// scaled returns a limit for each MiB, multiplied by the size of the texts.
func (p *Parser) scaled(limit int) int {
	return int(int64(limit) * int64(min(max(p.textSize, 1<<20), maxScaledSize)) >> 20)
}

func (p *Parser) tooManyNodes(line int) error {
	return exceeded(line, splitHint, "there are more than %d keys and values", p.scaled(p.limits.nodes))
}

func (p *Parser) tooDeep(line int) error {
	return exceeded(line, "check the brackets and the indentation", "mappings and lists are nested more than %d levels deep", p.limits.depth)
}

// AliasesExceeded reports whether the aliases of the texts so far have exceeded their limit.
func (p *Parser) AliasesExceeded() bool { return p.aliasBytes > p.limits.aliasBytes }

// CheckNode counts a document that was built or changed after parsing.
func (p *Parser) CheckNode(root *yaml.Node) error {
	if p.documents++; exceeds(p.documents, p.limits.documents) {
		return exceeded(root.Line, splitHint, "there are more than %d documents", p.limits.documents)
	}
	return p.walk(root, nil, 1)
}

func exceeds(count, limit int) bool { return limit > 0 && count > limit }

// walk counts n as if its aliases were expanded, and stops at the first limit. alias is the outermost alias that led to n, or nil.
func (p *Parser) walk(n, alias *yaml.Node, depth int) error {
	if n.Kind == yaml.AliasNode {
		if p.openAnchors[n.Alias] {
			return exceeded(n.Line, "remove the alias", "an alias (*) is inside its own anchor (&)")
		}
		return p.walk(n.Alias, cmp.Or(alias, n), depth)
	}
	if n.Anchor != "" {
		p.openAnchors[n] = true
		defer delete(p.openAnchors, n)
	}

	p.count(n, alias != nil, depth)
	switch line := cmp.Or(alias, n).Line; {
	case depth > p.limits.depth:
		return p.tooDeep(line)
	case p.AliasesExceeded():
		return exceeded(line, "use fewer nested aliases", "aliases expand to more than %d MiB", p.limits.aliasBytes>>20)
	case n.Kind == yaml.MappingNode && exceeds(len(n.Content)/2, p.limits.keys):
		return exceeded(line, splitHint, "a mapping has more than %d keys", p.limits.keys)
	case p.nodes > p.scaled(p.limits.nodes):
		return p.tooManyNodes(line)
	case exceeds(p.bytes, p.limits.bytes):
		return exceeded(line, splitHint, "the values exceed %d MiB, including indentation", p.limits.bytes>>20)
	case repeatedKeys(n) > maxRepeatedKeys:
		return exceeded(line, "set each key once, and separate documents with ---", "more than %d keys are repeated", maxRepeatedKeys)
	}

	for _, child := range n.Content {
		if err := p.walk(child, alias, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (p *Parser) count(n *yaml.Node, inAlias bool, depth int) {
	p.bytes += len(n.Value) + (1+strings.Count(n.Value, "\n"))*depth*indentWidth
	if inAlias {
		p.aliasBytes += nodeSize + len(n.Value)
	} else if p.nodes++; len(p.openAnchors) > 0 {
		p.anchoredNodes++
	}
}

func repeatedKeys(n *yaml.Node) int {
	if n.Kind != yaml.MappingNode {
		return 0
	}
	distinct := map[string]bool{}
	for key := range Pairs(n) {
		distinct[key.Value] = true
	}
	return len(n.Content)/2 - len(distinct)
}
