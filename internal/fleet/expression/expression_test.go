package expression_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/expression"
)

func TestAnExpressionIsTrueOfAnObject(t *testing.T) {
	t.Parallel()
	object := map[string]any{"spec": map[string]any{"replicas": int64(3), "memory": "2Gi"}, "status": map[string]any{"readyReplicas": int64(3)}}
	for text, want := range map[string]struct {
		is  bool
		why string
	}{
		"object.status.readyReplicas == object.spec.replicas":         {true, ""},
		"object.status.readyReplicas > 3":                             {false, ""},
		"quantity(object.spec.memory).isGreaterThan(quantity('1Gi'))": {true, ""}, // one of Kubernetes' own functions
		"object.?status.phase.orValue('Running') == 'Running'":        {true, ""},
		"object.status.phase == 'Running'":                            {false, "no such key: phase"},
		"object.spec.replicas":                                        {false, "not a boolean"},
		"[1,2,3,4,5,6,7,8,9,10].all(a, [1,2,3,4,5,6,7,8,9,10].all(b, [1,2,3,4,5,6,7,8,9,10].all(c, [1,2,3,4,5,6,7,8,9,10].all(d, [1,2,3,4,5,6,7,8,9,10].all(e, [1,2,3,4,5,6,7,8,9,10].all(f, a+b+c+d+e+f > 0))))))": {false, "cost limit"},
	} {
		e, err := expression.Compile(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		is, why := e.Eval(t.Context(), object)
		if is != want.is || !strings.Contains(why, want.why) || want.why == "" && why != "" {
			t.Errorf("%s: %v, %q", text, is, why)
		}
	}
}

func TestAnInvalidExpressionIsRejectedWithItsPosition(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"true &&\n objct.x":      "line 2, column 2: undeclared reference to 'objct'",
		"object.x ==":            "line 1, column 12: ",
		"'a'":                    "type string, not a boolean",
		"":                       "line 1, column ",
		strings.Repeat(" ", 5e3): "5000 characters",
	} {
		_, err := expression.Compile(text)
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}
