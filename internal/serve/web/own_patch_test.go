package web_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Two users open a server that has no patches yet. The second save is rejected as a conflict, even after an earlier rejection
// for another reason.
func TestConcurrentFirstPatchesOfAServerConflict(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "worker-1")
	at := "/servers/" + l.serverNamed(t, "worker-1").ID + "/config"
	patch := func(value string) url.Values {
		return url.Values{"patch": {"machine: {sysctls: {vm.swappiness: " + value + "}}"}}
	}

	anna, ben := l.get(t, at, http.StatusOK), l.get(t, at, http.StatusOK)
	l.submit(t, anna, at+"/patch", patch(`"1"`), http.StatusOK)
	ben = l.submit(t, ben, at+"/patch", patch("["), http.StatusUnprocessableEntity)
	ben = l.submit(t, ben, at+"/patch", patch(`"2"`), http.StatusConflict)
	ben.assertText(t, "modified concurrently")
	l.submit(t, ben, at+"/patch", patch(`"2"`), http.StatusOK) // Ben has been warned
}
