package verb

import (
	"slices"
	"testing"
)

func TestIntOptionsAreFormattedAsNumbers(t *testing.T) {
	type options struct {
		Size  int `json:"size"`
		Count int `json:"count" arg:"last"`
	}
	got := Verb{Options: options{}}.FormatArgs(options{Size: 2, Count: 3})
	if want := []string{"3", "--size=2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
