package manage_test

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

func TestAnExtensionIsStoredOnceForTheSameFiles(t *testing.T) {
	l, ctx := managetest.New(t), t.Context()
	first := managetest.AddExtension(t, l.Manager, "hello", "v1.0.0", managetest.NeedsConfig(t), managetest.ForTalos(t, "< v1.15.0"))
	if first.Name != "hello" || first.TalosVersions != "< v1.15.0" || first.MinTalos != "v1.7.0" || !slices.Equal(first.Services, []string{"ext-hello"}) || len(first.Sizes) != 2 {
		t.Errorf("stored %+v", first)
	}
	for arch, size := range first.Sizes {
		image := ok(io.ReadAll(ok(l.Store.OpenExtension(ctx, first.Digest, arch))(t)))(t)
		if int64(len(image)) != size || !strings.HasPrefix(string(image), "hsqs") {
			t.Errorf("%s: %d of %d bytes, beginning with %.4q", arch, len(image), size, image)
		}
	}
	if got, want := l.LastEvent(t, "extension.add"), "test: uploaded extension hello v1.0.0 as "+first.ID(); got != want {
		t.Errorf("event %q, want %q", got, want)
	}

	second, warnings, err := l.AddExtension(ctx, "test", managetest.ExtensionArchive(t, "hello", "v1.0.0"))
	must(t, err)
	if second.ID() == first.ID() || len(warnings) != 1 || !strings.Contains(warnings[0].Text, first.ID()) || !strings.Contains(warnings[0].Hint, "new version") {
		t.Errorf("other files under the same version: %s, warnings %v", second.ID(), warnings)
	}

	managetest.AddExtension(t, l.Manager, "hello", "v1.0.0", managetest.NeedsConfig(t), managetest.ForTalos(t, "< v1.15.0"))
	if all := ok(l.Store.Extensions(ctx))(t); len(all) != 2 || all[0].ID() != first.ID() || !all[0].CreatedAt.Equal(first.CreatedAt) {
		t.Errorf("after the first files came again: %+v", all)
	}
}

func TestARefusedUploadLeavesNothing(t *testing.T) {
	l, ctx := managetest.New(t), t.Context()
	l.ScratchDir = t.TempDir()

	_, _, err := l.AddExtension(ctx, "test", managetest.ExtensionArchive(t, "gpu", "v1", managetest.WithFile(t, "rootfs/usr/lib/modules/a.ko", "x"), managetest.WithFile(t, "rootfs/etc/passwd", "x")))
	assertRefused(t, "two errors", err, fleet.Invalid, "has 2 errors:\n  rootfs/usr/lib/modules: ", "upload it again")
	if lint, isLint := errors.AsType[*extension.LintError](err); !isLint || len(lint.Problems) != 2 {
		t.Errorf("the problems are not in %#v", err)
	}

	_, _, err = l.AddExtension(ctx, "test", io.MultiReader(io.LimitReader(managetest.ExtensionArchive(t, "hello", "v1"), 4000), iotest.ErrReader(io.ErrUnexpectedEOF)))
	assertRefused(t, "a lost connection", err, fleet.Invalid, "the upload was interrupted", "try again")

	if stored, files := ok(l.Store.Extensions(ctx))(t), ok(os.ReadDir(l.ScratchDir))(t); len(stored)+len(files) > 0 {
		t.Errorf("left %v in the database and %v on disk", stored, files)
	}
}
