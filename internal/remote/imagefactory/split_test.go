package imagefactory

import "testing"

func TestArgumentsThatShareAnItemAreSplit(t *testing.T) {
	for _, tc := range []struct{ why, text, want string }{
		{"a home repository's", "customization:\n  extraKernelArgs:\n    - quiet # less\n    - bond=bond0:a,b:mode=802.3ad:9000 ip=bond0:dhcp\n", "customization:\n  extraKernelArgs:\n    - quiet # less\n    - bond=bond0:a,b:mode=802.3ad:9000\n    - ip=bond0:dhcp\n"},
		{"one each", "customization:\n    extraKernelArgs: [quiet]\n", "customization:\n    extraKernelArgs: [quiet]\n"},
		{"a space within a value", "customization:\n    extraKernelArgs: ['dyndbg=\"file a +p\"']\n", "customization:\n    extraKernelArgs: ['dyndbg=\"file a +p\"']\n"},
		{"none", "", ""},
	} {
		if got := SplitKernelArgs(tc.text); got != tc.want {
			t.Errorf("%s:\n%s", tc.why, got)
		}
	}
}
