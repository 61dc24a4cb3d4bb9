package records

import (
	"encoding/json"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

// TryPatch temporarily applies an unsaved patch to a node.
func (s *Site) TryPatch(r *http.Request, server, layer, name, text string) error {
	options, err := json.Marshal(verb.ApplyOptions{Confirmation: verb.Confirmation{Yes: true}, Mode: verb.ApplyTry, Patch: text, PatchName: name, Layer: layer})
	if err != nil {
		return err
	}
	_, err = s.Operations.Start(r.Context(), access.Actor(r.Context()), verb.ConfigApplyVerb().Kind, server, options)
	return err
}
