package machineconfig

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestInternedTextRoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := []byte(rapid.StringOf(rapid.SampledFrom([]rune("ab:-    \n\n"))).Draw(t, "text"))
		if got := internText(text).text(); !bytes.Equal(got, text) {
			t.Fatalf("%q became %q", text, got)
		}
	})
}

func TestTheConfigsOfAClusterShareMostOfTheirText(t *testing.T) {
	in := readmeInput(t, versions[len(versions)-1].talos, versions[len(versions)-1].kubernetes, "controlplane")
	c := NewCache(1 << 20)
	known := map[any]bool{}
	var own int
	for i := range int64(2) {
		text, err := c.Render(withServerNumber(in, i))
		if err != nil {
			t.Fatal(err)
		}
		own = 0
		for _, section := range internText(text) {
			if !known[section] {
				own += len(section.Value())
			}
			known[section] = true
		}
	}
	if own == 0 || own > 1000 {
		t.Errorf("the second config has %d letters of its own", own)
	}
}
