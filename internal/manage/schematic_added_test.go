package manage_test

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
)

func TestASchematicKeepsWhatItHasWhenARecipeAddsToIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	ctx := t.Context()
	l.AddCluster(t, "prod")
	ok(l.CreateSchematic(ctx, "test", manage.SchematicEdit{Name: "gpu", Parts: &fleet.Customization{Extensions: []string{"zfs"}, KernelArgs: []string{"quiet"}}}))(t)
	used := ok(l.ApplyRecipe(ctx, "test", clusterLayer("prod"), manage.RecipeOptions{Recipe: "nvidia-open", Schematic: "gpu"}, patches.SaveOptions{}))(t)
	if used.Schematic == nil || used.Schematic.Name != "gpu" {
		t.Fatalf("added to %v", used.Schematic)
	}
	got := ok(imagefactory.ParseSchematic(ok(l.Store.Schematic(ctx, "gpu"))(t).YAML))(t)
	if want := append([]string{"siderolabs/zfs"}, used.SchematicParts.Extensions...); !slices.Equal(got.Extensions, want) || !slices.Equal(got.KernelArgs, []string{"quiet"}) {
		t.Errorf("it has %v and %v, want %v", got.Extensions, got.KernelArgs, want)
	}
}
