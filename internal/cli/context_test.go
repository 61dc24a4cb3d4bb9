package cli

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func TestTheContextFileSurvivesTenCommandsAtOnce(t *testing.T) {
	t.Setenv("TALOS_MANAGER_CONFIG", filepath.Join(t.TempDir(), "new", "config.yaml"))
	var wg sync.WaitGroup
	for i := range 10 {
		wg.Go(func() {
			p := &program{Terminal: term.Terminal{Err: t.Output()}}
			if err := p.useContext(t.Context(), fmt.Sprint("manager-", i), contexts.Manager{URL: "https://manager.example.com"}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if all, err := contexts.Read(); err != nil || len(all.Contexts) != 10 {
		t.Errorf("the file has %d contexts: %v", len(all.Contexts), err)
	}
}
