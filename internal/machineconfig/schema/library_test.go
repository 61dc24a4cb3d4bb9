package schema_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// generateConfig returns the output of Talos' own generator for a version, with all comments and examples.
func generateConfig(t testing.TB, bundle *secrets.Bundle, version string, role machine.Type) []byte {
	t.Helper()
	contract, err := config.ParseContractFromVersion(version)
	if err != nil {
		t.Fatal(err)
	}
	input, err := generate.NewInput("test", "https://192.0.2.1:6443", "1.31.0",
		generate.WithVersionContract(contract), generate.WithSecretsBundle(bundle), generate.WithInstallDisk("/dev/sda"))
	if err != nil {
		t.Fatal(err)
	}
	provider, err := input.Config(role)
	if err != nil {
		t.Fatal(err)
	}
	text, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsAll))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestWhatTalosGeneratesHasNoFindings(t *testing.T) {
	bundle, err := secrets.NewBundle(secrets.NewClock(), config.TalosVersionCurrent)
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range schema.Versions() {
		for _, role := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
			t.Run(version+" "+role.String(), func(t *testing.T) {
				t.Parallel()
				for _, f := range schema.Lint(generateConfig(t, bundle, version+".0", role), version) {
					t.Error(f)
				}
			})
		}
	}
}

func machineryDir(t testing.TB) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/siderolabs/talos/pkg/machinery").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// sampleTexts returns the configs and patches in the library's test data and in this package's examples.
func sampleTexts(t testing.TB) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	for _, dir := range []string{filepath.Join(machineryDir(t), "config"), "testdata/reference"} {
		err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.Contains(name, "testdata") || !strings.Contains(".yaml.yml.json.test", filepath.Ext(name)) || filepath.Ext(name) == "" {
				return err
			}
			all[strings.TrimPrefix(name, dir)], err = os.ReadFile(name)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(all) < 200 {
		t.Fatalf("%d texts", len(all))
	}
	return all
}

// libraryLoadError loads a patch with the library, which has the decoder of the newest Talos.
func libraryLoadError(text []byte) error {
	_, err := configpatcher.LoadPatch(text)
	return err
}

func TestWhatTheLibraryReadsHasNoErrors(t *testing.T) {
	read := 0
	for name, text := range sampleTexts(t) {
		if _, err := configloader.NewFromBytes(text, configloader.WithAllowPatchDelete(), configloader.WithNoValidation()); err != nil {
			continue
		}
		read++
		for _, f := range schema.Lint(text, "v1.14") {
			if f.Severity == schema.Error && f.Problem != schema.Conflict {
				t.Errorf("%s: %v", name, f)
			}
		}
	}
	if read < 150 {
		t.Errorf("the library read %d texts only", read)
	}
}

// Each text is mutated in one random place. The linter must report an error exactly when the library cannot parse it.
func TestTheLintAgreesWithTheLibraryAboutDamagedTexts(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	wrong, fine := 0, 0
	for name, text := range sortedEntries(sampleTexts(t)) {
		if len(text) > 20_000 || bytes.Contains(text, []byte("${")) || libraryLoadError(text) != nil {
			continue
		}
		for range mutationRounds() {
			damaged, ok := mutate(random, text)
			if !ok {
				break
			}
			err := libraryLoadError(damaged)
			if err != nil {
				wrong++
			} else {
				fine++
			}
			if diff := describeDisagreement(damaged, err); diff != "" {
				t.Errorf("%s: %s\n%s", name, diff, damaged)
			}
		}
	}

	if wrong < 100 || fine < 100 {
		t.Errorf("%d damaged texts that cannot be read and %d that can: too few", wrong, fine)
	}
}

func mutationRounds() int {
	n, _ := strconv.Atoi(os.Getenv("ROUNDS"))
	return max(n, 5)
}

func describeDisagreement(text []byte, library error) string {
	var all, decoding []schema.Finding
	for _, f := range schema.Lint(text, "v1.14") {
		if f.Severity != schema.Error || f.Problem == schema.Conflict {
			continue
		}
		all = append(all, f)
		if !isPostDecodeFinding(f) {
			decoding = append(decoding, f)
		}
	}
	switch {
	case library == nil && len(decoding) > 0 && !mayFailOnlyOnApply(text):
		return fmt.Sprintf("the library reads what the lint refuses: %v", decoding[0])
	case library != nil && len(all) == 0:
		return fmt.Sprintf("the lint has nothing against what the library cannot read: %v", library)
	}
	return ""
}

// isPostDecodeFinding reports whether Talos detects the problem only after decoding.
func isPostDecodeFinding(f schema.Finding) bool {
	return f.Problem == schema.BadPatch && !strings.Contains(f.Message, "does not support") && !strings.Contains(f.Message, "operation must be a map") ||
		f.Message == "the document is empty" || // allowed in a patch, but not in a config
		f.Problem == schema.WrongValue && f.Kind == schema.V1Alpha1 &&
			(f.Path == "machine.type" || strings.HasSuffix(f.Path, ".format") || f.Path == "cluster.network.cni.name")
}

// mayFailOnlyOnApply reports whether the library may detect a text's faults only when it applies it.
func mayFailOnlyOnApply(text []byte) bool {
	var n yaml.Node
	return bytes.Contains(text, []byte("$patch")) || yaml.Unmarshal(text, &n) != nil || len(n.Content) == 0 || n.Content[0].Kind != yaml.MappingNode
}

// mutate replaces, renames, removes or repeats one node of a text.
func mutate(random *rand.Rand, text []byte) ([]byte, bool) {
	var docs []*yaml.Node
	var nodes []*yaml.Node
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		n := new(yaml.Node)
		if d.Decode(n) != nil {
			break
		}
		docs = append(docs, n)
		nodes = append(nodes, descendants(n)...)
	}

	if len(nodes) == 0 {
		return nil, false
	}
	n := nodes[random.Intn(len(nodes))]
	other := nodes[random.Intn(len(nodes))]
	switch random.Intn(9) {
	case 0:
		*n = yaml.Node{Kind: yaml.ScalarNode, Value: []string{"x", "12", "-1", "true", "70000", "1.5", "10s", "10.0.0.0/8", "2020-01-01", "no", "''"}[random.Intn(11)]}
	case 1:
		*n = yaml.Node{Kind: yaml.MappingNode}
	case 2:
		*n = yaml.Node{Kind: yaml.SequenceNode}
	case 3:
		*n = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	case 4:
		*n = yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: "x"}}}
	case 5:
		*n = yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: "x"}, {Kind: yaml.ScalarNode, Value: "y"}}}
	case 6:
		n.Value, n.Tag = n.Value+"x", ""
	case 7:
		n.Content = append(n.Content, n.Content...)
	default:
		n.Value, n.Tag = other.Value, ""
	}

	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	for _, doc := range docs {
		if e.Encode(doc) != nil {
			return nil, false
		}
	}
	return b.Bytes(), e.Close() == nil
}

func descendants(n *yaml.Node) []*yaml.Node {
	var out []*yaml.Node
	for _, c := range n.Content {
		out = append(append(out, c), descendants(c)...)
	}
	return out
}
