package extension

import (
	"strings"
	"testing"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/extensions"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARangeOfVersionsMeansWhatItMeansToTalos(t *testing.T) {
	for _, versions := range []string{"", "< v1.15.0", ">= v1.14.0", ">= v1.14.0-alpha.1", ">= 1.9.0 < 1.14.0 || v1.15.0", "v1.14.x"} {
		var m extensions.Manifest
		m.Metadata.Compatibility.Talos.Version = versions
		for _, talos := range []string{"1.13.9", "1.14.0-alpha.0", "1.14.0", "1.15.0-rc.1", "1.15.0"} {
			theirs := extensions.New("", "", m).Validate(extensions.WithValidateConstraints(), extensions.WithTalosVersion(new(semver.MustParse(talos))))
			ours := fleet.Extension{TalosVersions: versions}.TalosConflict("v" + talos)
			if (ours == "") != (theirs == nil) || ours != "" && !strings.Contains(ours, versions) {
				t.Errorf("%q on %s: we say %q, Talos says %v", versions, talos, ours, theirs)
			}
		}
	}
}

func TestATalosThatDoesNotKnowAFileOrFieldIsRefused(t *testing.T) {
	fine := helloWorldFiles(t)
	for _, c := range []struct {
		files             map[string]string
		refused, accepted string
		reason            string
	}{
		{withFile(fine, serviceFile, strings.Replace(fine[serviceFile], "depends:", "depends:\n  - configuration: true", 1)), "v1.6.8", "v1.7.0-beta.0", "depends[0].configuration in " + serviceFile},
		{withFile(fine, "rootfs/usr/lib/udev/rules.d/a.rules", "x"), "v1.8.4", "v1.9.0", "rootfs/usr/lib/udev/rules.d/a.rules"},
		{withFile(withFile(fine, "rootfs/usr/bin/ldconfig", "x"), "rootfs/etc/ld.so.conf", "x"), "v1.12.5", "v1.13.0", "rootfs/etc/ld.so.conf"},
	} {
		e := recordOfFolder(t, c.files)
		if why := e.TalosConflict(c.refused); !strings.HasSuffix(why, "because of "+c.reason) {
			t.Errorf("%s on %s: %q", c.reason, c.refused, why)
		}
		if why := e.TalosConflict(c.accepted); why != "" {
			t.Errorf("on %s: it %s", c.accepted, why)
		}
	}
	if why := recordOfFolder(t, fine).TalosConflict("v1.6.0"); why != "" {
		t.Errorf("a plain extension %s", why)
	}
}
