package chart

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, WorkerFlag) {
		os.Exit(RunWorker(os.Stdin, os.Stdout))
	}
	m.Run()
}

type files = map[string]string

const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n"

func template(text string) files { return files{"templates/a.yaml": text} }

func pack(f files) []byte { return chartrepo.Pack("app", "1.0.0", f) }

func newRelease(values string) Release {
	return Release{Name: "shop", Namespace: "web", KubernetesVersion: "1.36.3", Values: values}
}

func mustRender(t *testing.T, c *Client, archive []byte, r Release) []map[string]any {
	t.Helper()
	objects, err := c.Render(t.Context(), archive, r)
	if err != nil {
		t.Fatal(err)
	}
	return objects
}

func TestRenderReturnsOnlyInstallableObjectsInOrder(t *testing.T) {
	object := func(kind string) string { return strings.Replace(configMap, "ConfigMap", kind, 1) }
	archive := pack(files{
		"templates/a.yaml":    object("Service") + "---\n# empty\n---\n" + object("Namespace"),
		"templates/b.yaml":    configMap,
		"templates/test.yaml": object("Pod") + "  annotations: {helm.sh/hook: test}",
		"templates/NOTES.txt": "Thanks: for: installing",
		"Chart.yaml":          "dependencies: [{name: db, version: 1.0.0, condition: db.enabled}]",
		"charts/db.tgz":       string(chartrepo.Pack("db", "1.0.0", template(object("Secret")))),
	})
	var kinds []any
	for _, o := range mustRender(t, &Client{}, archive, newRelease("db: {enabled: false}")) {
		kinds = append(kinds, o["kind"])
	}
	if got := fmt.Sprint(kinds); got != "[Namespace ConfigMap Service]" {
		t.Errorf("rendered %s", got)
	}
}

func TestUserValuesOverrideBuiltinAndChartValues(t *testing.T) {
	f := template(configMap + "data: [{{ toJson .Values }}, {{ .Release.Namespace }}, {{ .Capabilities.KubeVersion }}]")
	f["values.yaml"] = "v: {a: chart, b: chart, c: chart, d: chart}"
	r := newRelease("v: {c: user, d: null, e: null}")
	r.Defaults = map[string]any{"v": map[string]string{"b": "builtin", "c": "builtin", "e": "builtin"}}
	exported, err := r.HelmValues()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []Release{r, newRelease(exported)} {
		got := fmt.Sprint(mustRender(t, &Client{}, pack(f), r)[0]["data"])
		if got != "[map[v:map[a:chart b:builtin c:user]] web v1.36.3]" {
			t.Errorf("values %q give %s", r.Values, got)
		}
	}
}

func TestRenderExplainsARefusalWithoutQuotingValues(t *testing.T) {
	schema := func(rule string) files { return files{"values.schema.json": `{"properties": {"a": ` + rule + `}}`} }
	for _, tc := range []struct {
		why          string
		files        files
		values, want string
	}{
		{"hook", template(configMap + "  annotations: {helm.sh/hook: 'test,pre-install'}"), "", "Helm hooks"},
		{"crds directory", files{"crds/a.yaml": configMap}, "", "CRDs"},
		{"CRD template", template(strings.Replace(configMap, "ConfigMap", "CustomResourceDefinition", 1)), "", "CRDs"},
		{"kubeVersion", files{"Chart.yaml": "kubeVersion: '>=1.40'"}, "", "requires Kubernetes >=1.40"},
		{"broken chart", files{"Chart.yaml": "["}, "", "not a valid Helm chart"},
		{"no objects", nil, "", "renders 0 objects"},
		{"many objects", template(strings.Repeat(configMap+"---\n", 501)), "", "renders 501 objects"},
		{"no name", template("kind: List"), "", "without apiVersion, kind or name"},
		{"huge output", template(`{{ repeat 9000000 "#" }}`), "", "too large"},
		{"environment", template(`{{ env "CHART_TEST" }}`), "", `"env" not defined`},
		{"syntax", nil, "a: 1\nb: hunter2: c", "not valid YAML at line 2"},
		{"scalar", nil, "hunter2", "not a YAML mapping"},
		{"huge values", nil, strings.Repeat("#", maxValuesBytes+1), "larger than 256 KiB"},
		{"type", schema(`{"type": "integer"}`), "a: hunter2", ".a must be of type integer"},
		{"pattern", schema(`{"pattern": "^x"}`), "a: hunter2", ".a violates the schema's pattern rule"},
		{"required", template(`{{ required "set a domain" .Values.a }}`), "", "set a domain"},
		{"range", template(`{{ range .Values.a }}{{ end }}`), "a: hunter2", "can't iterate over ***"},
		{"escaped", template(`{{ fail (quote .Values.a) }}`), `a: 'my hunter2"x'`, "***"},
		{"escaped as JSON", template(`{{ fail (toJson .Values.a) }}`), `a: hunter2&x`, "***"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			_, err := new(Client).Render(t.Context(), pack(tc.files), newRelease(tc.values))
			wantError(t, err, fleet.Invalid, tc.want)
		})
	}
}

func TestAChartCannotLoadURLsFilesOrAddresses(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a schema was downloaded")
	}))
	defer server.Close()
	rejectAll := filepath.Join(t.TempDir(), "schema.json")
	if err := os.WriteFile(rejectAll, []byte("false"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, ref := range []string{server.URL, "file://" + rejectAll} {
		f := template(configMap + `data: "{{ getHostByName "localhost" }}"`)
		f["values.schema.json"] = fmt.Sprintf(`{"$ref": %q}`, ref)
		if got := mustRender(t, &Client{}, pack(f), newRelease(""))[0]["data"]; got != "" {
			t.Errorf("a name resolved to %v", got)
		}
	}
}

func TestAnIsolatedClientSurvivesEndlessRecursion(t *testing.T) {
	archive := pack(template(configMap + "data: {{ tpl .Values.a . }}"))
	c := &Client{}
	c.Isolate()
	_, err := c.Render(t.Context(), archive, newRelease("a: '{{ tpl .Values.a . }}'"))
	wantError(t, err, fleet.Invalid, "takes more than 15s or 256 MiB")

	r := newRelease("a: '[12345678, 1.5]'")
	if got, want := mustRender(t, c, archive, r), mustRender(t, &Client{}, archive, r); !reflect.DeepEqual(got, want) {
		t.Errorf("the worker rendered %v, want %v", got, want)
	}
}
