package store_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// A Rails-style DATABASE_URL opens the same database.
func TestRailsURLParametersAreAccepted(t *testing.T) {
	d := storetest.Postgres(t)
	d.Options.DatabaseURL += map[bool]string{true: "&", false: "?"}[strings.Contains(d.Options.DatabaseURL, "?")] +
		"pool=5&timeout=5000&encoding=unicode&prepared_statements=false&schema_search_path=public&reaping_frequency=10"
	s := d.Open(t)
	if err := s.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
