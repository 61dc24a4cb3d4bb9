package fleet

import (
	"slices"
	"testing"
)

func TestNamesAreSortedInNaturalOrder(t *testing.T) {
	want := []string{
		"", "9", "10", "AX41", "ax101", "db", "db-1.example.com", "db-2.example.com", "db-10.example.com", "ip-10-0-2-1", "ip-10-0-12-1",
		"rack1-node2", "rack1-node10", "rack2-node1", "worker-1", "Worker-2", "worker-010", "worker-11", "worker-99999999999999999999999", "zürich",
	}
	got := slices.Clone(want)
	slices.Sort(got)
	slices.SortFunc(got, CompareNames)
	if !slices.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
	if CompareNames("web-1", "web-01") == 0 || SortKey("web-1") != SortKey("WEB-01") {
		t.Error("names that count alike are not told apart, or do not stand together")
	}
}
