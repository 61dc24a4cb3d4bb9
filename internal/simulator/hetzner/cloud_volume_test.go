package hetzner

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestUnfinishedAttachmentsCountForTheLimitOfVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const token = "token"
		w := world.New(world.Options{})
		defer w.Close()
		cloud := NewCloud(w, CloudOptions{Projects: []Project{{Token: token}}})
		m := w.AddMachine(world.Spec{Kind: world.Cloud, Number: 7, Project: token, Product: "cx33", Location: "fsn1"})

		for i := range maxVolumesPerServer + 1 {
			var created schema.VolumeCreateResponse
			volume := schema.VolumeCreateRequest{Name: fmt.Sprint("data-", i), Size: 10, Location: &schema.IDOrName{Name: "fsn1"}}
			if err := cloud.Call(token, "POST", "/volumes", volume, &created); err != nil {
				t.Fatal(err)
			}
			path := fmt.Sprintf("/volumes/%d/actions/attach", created.Volume.ID)
			err := cloud.Call(token, "POST", path, schema.VolumeActionAttachVolumeRequest{Server: m.Number}, nil)
			if wantRefusal := i == maxVolumesPerServer; (err != nil) != wantRefusal {
				t.Errorf("attaching volume %d: %v", i+1, err)
			}
		}
	})
}
