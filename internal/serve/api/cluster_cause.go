package api

import (
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func toClusterCause(c condition.Cause) client.ClusterCause {
	out := client.ClusterCause{
		ID: c.ID, Kind: string(c.Kind), Level: string(c.Level), Headline: c.Headline(), Sentence: c.Sentence(time.Now().UTC()), Meaning: c.Meaning,
		Since: c.Began, Operation: c.OperationID,
	}
	for _, r := range c.Remedies {
		out.Remedies = append(out.Remedies, client.Remedy{Label: r.Label, Command: r.Command, Note: r.Note, LosesData: r.LosesData})
	}
	for _, effect := range c.Effects {
		out.Effects = append(out.Effects, effect.Text)
	}
	return out
}
