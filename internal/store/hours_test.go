package store_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestReplicasSaveTheSameHoursWithoutDeadlock(t *testing.T) {
	t.Parallel()
	eachUsageLab(t, func(t *testing.T, l *usageLab) {
		var replicas sync.WaitGroup
		for replica := range 8 {
			var hours []fleet.Hour
			for _, subject := range rand.Perm(300) {
				hours = append(hours, fleet.Hour{SubjectID: fmt.Sprint(subject), Start: noon, Changes: replica})
			}
			replicas.Go(func() {
				if err := l.SaveHours(t.Context(), noon, hours); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
	})
}
