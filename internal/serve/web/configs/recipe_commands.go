package configs

import (
	"encoding/json"
	"strings"

	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// recipeCLICommand returns the equivalent CLI command, with placeholders for secrets.
func recipeCLICommand(name string, req recipeRequest) string {
	words := []string{"recipe", "apply", name}
	if req.layer == nil {
		words = append(words, "--layer", "config/NAME")
	} else {
		words = append(words, "--layer", req.layer.Name())
	}

	v, err := recipe.Get(name)
	if err != nil {
		return strings.Join(words, " ")
	}
	for _, p := range v.Parameters {
		value, given := req.use.Parameters[p.Name]
		switch {
		case given && p.Secret:
			words = append(words, "--set", page.ShellQuote(p.Name+"=@FILE"))
		case given:
			words = append(words, "--set", page.ShellQuote(p.Name+"="+formatFieldValue(value)))
		}
	}

	for _, f := range [][2]string{{"--talos-version", req.use.TalosVersion}, {"--as", req.use.As}, {"--schematic", req.use.Schematic}, {"--reason", req.save.Reason}} {
		if f[1] != "" {
			words = append(words, f[0], page.ShellQuote(f[1]))
		}
	}

	if req.save.Draft {
		words = append(words, "--draft")
	}
	return strings.Join(words, " ")
}

// recipeAPICall returns the equivalent REST call, with secrets masked.
func recipeAPICall(v recipe.Recipe, req recipeRequest) string {
	params := recipe.Params{}
	for _, p := range v.Parameters {
		if value, given := req.use.Parameters[p.Name]; given {
			if params[p.Name] = value; p.Secret {
				params[p.Name] = recipe.SecretPlaceholder
			}
		}
	}

	body := map[string]any{"parameters": params}
	if req.layer != nil {
		layer := map[string]any{"scope": req.layer.Scope, "owner": req.layer.Owner}
		if req.layer.Role != "" {
			layer["role"] = req.layer.Role
		}
		body["layer"] = layer
	}

	for name, value := range map[string]string{"talosVersion": req.use.TalosVersion, "as": req.use.As, "schematic": req.use.Schematic, "why": req.save.Reason} {
		if value != "" {
			body[name] = value
		}
	}

	if req.save.Draft {
		body["draft"] = true
	}
	return "POST /api/v1/recipes/" + v.Name + "/apply " + formatJSON(body)
}

// formatJSON formats the body of an example API call.
func formatJSON(body any) string {
	var out strings.Builder
	w := json.NewEncoder(&out)
	w.SetEscapeHTML(false)
	if err := w.Encode(body); err != nil {
		return err.Error() // never happens for our own maps
	}
	return strings.TrimSpace(out.String())
}
