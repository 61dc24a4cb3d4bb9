package gitops_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

const (
	login    = managetest.Login
	password = managetest.Password
)

var (
	token   = managetest.Token
	secrets = managetest.Secrets
	must    = managetest.Must

	sysctlPatch  = managetest.SysctlPatch
	clusterLayer = managetest.ClusterLayer
	serverLayer  = managetest.ServerLayer
)

func newLab(t *testing.T) *managetest.Lab {
	t.Helper()
	return managetest.New(t)
}

// ok fails the test if err is not nil, and returns v.
func ok[T any](v T, err error) func(*testing.T) T { return managetest.OK(v, err) }
