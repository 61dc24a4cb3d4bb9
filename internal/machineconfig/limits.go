package machineconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Limits for new patches, beside those of yamlnode. docs/reference/limits.md lists them for users.
const (
	maxOperations       = 1_000
	maxSubstitutedBytes = 4 << 20
	maxCopies           = 50 // each costs a conversion of the whole config
	maxCopiedBytes      = 64 << 10

	// maxStoredGrowth replaces the limits on bytes for stored patches. It is the largest message that Talos' API accepts.
	maxStoredGrowth = 32 << 20
)

// CheckLimits returns an error if a new patch or machine config exceeds a limit. It reports no other mistake.
func CheckLimits(text string) error { return explainLimit(NewBudget().AddPatch(text)) }

// A Budget applies the limits to several new patches and variables together. yamlnode.AsLimit accepts all its errors.
type Budget struct {
	patches, manifests *yamlnode.Parser
	operations         int
}

func NewBudget() *Budget {
	return &Budget{patches: yamlnode.NewParser(yamlnode.Patch), manifests: yamlnode.NewParser(yamlnode.File)}
}

// AddPatch counts a patch and the manifests in it.
func (b *Budget) AddPatch(text string) error {
	t := &template{text: text}
	masked, err := t.mask()
	var docs []*yaml.Node
	if err == nil {
		docs, err = b.patches.Parse(masked)
	}
	if err != nil && yamlnode.AsLimit(err) == nil {
		return b.addBroken(text)
	}
	if err != nil {
		return err
	}

	names := map[string]bool{}
	for _, ref := range t.refs {
		if !ref.escaped {
			names[ref.name] = true
		}
	}
	if len(names) > yamlnode.MaxKeys {
		return limitError("use $${ for a literal ${", "it uses more than %d variables", yamlnode.MaxKeys)
	}
	for _, doc := range docs {
		if b.operations += len(yamlnode.Items(doc)); b.operations > maxOperations {
			return limitError(mergePatchHint, "there are more than %d JSON patch operations", maxOperations)
		}
		if slices.ContainsFunc(yamlnode.Items(doc), hasDeepPath) {
			return limitError("check the path", "a JSON patch path is more than %d levels deep", yamlnode.MaxDepth)
		}
	}
	return b.addStrings(docs)
}

func hasDeepPath(op *yaml.Node) bool {
	return max(strings.Count(yamlnode.Text(op, "path"), "/"), strings.Count(yamlnode.Text(op, "from"), "/")) > yamlnode.MaxDepth
}

var plainVariable = regexp.MustCompile(`\$\{([\w.-]*)\}`)

// addBroken counts a patch with a syntax error. Lint, redaction and rewriting tolerate more than rendering does, such as tabs.
func (b *Budget) addBroken(text string) error {
	text = plainVariable.ReplaceAllString(strings.ReplaceAll(text, "\t", " "), "_${1}_")
	docs, err := b.patches.Parse(text)
	if yamlnode.AsLimit(err) != nil {
		return err
	}
	return b.addStrings(docs)
}

func (b *Budget) addStrings(nodes []*yaml.Node) error {
	for _, n := range nodes {
		n = yamlnode.Resolve(n)
		if e := yamlnode.AsLimit(b.AddValue(n.Value)); e != nil {
			e.Line = n.Line
			return e
		}
		if err := b.addStrings(n.Content); err != nil {
			return err
		}
	}
	return nil
}

var manifestKind = regexp.MustCompile(`kind["']? *:`)

// AddValue counts a string or a variable if it looks like a Kubernetes manifest, which the manager and the nodes parse.
func (b *Budget) AddValue(text string) error {
	if !manifestKind.MatchString(text) {
		return nil
	}
	if e := yamlnode.AsLimit(b.manifests.Check(text)); e != nil {
		return limitError(e.Hint, "in line %d of the manifest, %s", e.Line, e.Reason)
	}
	return nil
}

// CheckSubstitution returns an error if the result of SubstituteText would be too large.
func CheckSubstitution(text string, vars map[string]string) error {
	size := 0
	for _, ref := range placeholder.FindAllString(text, -1) {
		size += len(vars[strings.Trim(ref, "${}")])
	}
	return checkSubstitutedBytes(size, maxSubstitutedBytes)
}

// countVariables counts the bytes that variables add to a patch, before they are filled in.
func (r *rendering) countVariables(u *userPatch) error {
	total, limit := &r.substitutedNew, maxSubstitutedBytes
	if r.in.StoredPatches[u.Name] {
		total, limit = &r.substitutedStored, maxStoredGrowth
	}
	for name, uses := range u.parsed.uses {
		*total += uses * len(u.variables[name])
	}
	return checkSubstitutedBytes(*total, limit)
}

func checkSubstitutedBytes(size, limit int) error {
	if size > limit {
		return limitError("use long variables less often", "variables expand to more than %d MiB", limit>>20)
	}
	return nil
}

// worthGuessing returns the variables for which to try other sample values. Each try processes all size bytes of the patches.
func worthGuessing(names []string, size int) []string {
	const maxNames, maxBytes = 32, 256 << 10
	return names[:min(len(names), maxNames, 1+maxBytes/(size+1))]
}

const mergePatchHint = "set the values in a strategic merge patch instead"

func limitError(hint, format string, args ...any) error {
	return explainLimit(&yamlnode.LimitError{Reason: fmt.Sprintf(format, args...), Hint: hint})
}

// explainLimit wraps a yamlnode.LimitError with its kind, location and hint. It returns nil for any other error.
func explainLimit(err error) error {
	limit := yamlnode.AsLimit(err)
	if limit == nil {
		return nil
	}
	e := fleet.Errorf(fleet.Invalid, "%w", limit).WithHint("%s", limit.Hint)
	if limit.Line == 0 {
		return e
	}
	return e.WithLocations(fleet.PatchLocation{Line: limit.Line, Column: 1, Reason: limit.Reason})
}
