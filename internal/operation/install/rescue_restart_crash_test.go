package install_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// hookedDriver runs a hook once, around the first restart or after arming or checking the rescue system.
type hookedDriver struct {
	provider.Driver
	*driverHooks
}

type driverHooks struct {
	once                                               sync.Once
	afterArm, afterArmedCheck, beforeReset, afterReset func() error // may be nil
}

func (h *driverHooks) wrap(d provider.Driver) provider.Driver { return hookedDriver{d, h} }

func (h *driverHooks) runOnce(f func() error) (err error) {
	if f != nil {
		h.once.Do(func() { err = f() })
	}
	return err
}

func (d hookedDriver) ArmRescue(ctx context.Context, id string, key ssh.PublicKey) (string, error) {
	replaced, err := d.Driver.ArmRescue(ctx, id, key)
	return replaced, errors.Join(err, d.runOnce(d.afterArm))
}

func (d hookedDriver) RescueArmed(ctx context.Context, id string) (bool, error) {
	armed, err := d.Driver.RescueArmed(ctx, id)
	return armed, errors.Join(err, d.runOnce(d.afterArmedCheck))
}

func (d hookedDriver) Reset(ctx context.Context, id string, kind provider.Reset) error {
	if err := d.runOnce(d.beforeReset); err != nil {
		return err
	}
	if err := d.Driver.Reset(ctx, id, kind); err != nil {
		return err
	}
	return d.runOnce(d.afterReset)
}

// The manager crashes around a restart that it has recorded, and the next manager finds out whether it was sent. It neither
// waits for a boot that was never requested nor requests one twice.
func TestARestartIsSentOnceDespiteACrash(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why     string
		cloud   bool
		ordered bool
		within  time.Duration // in simulated time
	}{
		{"Robot was not asked yet", false, false, 6 * time.Minute},
		{"Robot was asked", false, true, 4 * time.Minute},
		{"the Cloud was not asked yet", true, false, 2 * time.Minute},
		{"the Cloud was asked", true, true, time.Minute},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t).WithExactPolling()
				died := make(chan struct{})
				killed := func() error {
					close(died)
					return errors.New("killed")
				}
				l.WrapDriver = (&driverHooks{beforeReset: killed}).wrap
				if c.ordered {
					l.WrapDriver = (&driverHooks{afterReset: killed}).wrap
				}
				if c.cloud {
					l.CreateCluster(t, nil, []string{"worker-1"})
				} else {
					l.CreateCluster(t, []string{"worker-1"}, nil)
				}
				dead := func() error {
					select {
					case <-died:
						return errors.New("killed")
					default:
						return nil
					}
				}
				first := l.StartEngine(t, workflow.Options{
					Replica: "it", AfterStep: func(fleet.Operation, string) error { return dead() }, BeforeWrite: func(fleet.Operation, string) error { return dead() },
				})
				boots, begun := l.Machine(t, "worker-1").BootCount(), time.Now()
				op := l.StartRescue(t, "worker-1")
				<-died
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				_ = first.Stop(ctx)
				l.StartEngine(t, workflow.Options{Replica: "it"})
				l.WaitSuccess(t, op.ID)
				if took := time.Duration(float64(time.Since(begun)) * l.Speed); took > c.within {
					t.Errorf("it took %s", took)
				}
				if n := l.Machine(t, "worker-1").BootCount() - boots; n != 1 {
					t.Errorf("%d boots", n)
				}
				if n := l.Sim.Robot.CallCounts(operationtest.RobotUser)["POST /reset"].Calls; !c.cloud && n != 1 {
					t.Errorf("%d resets", n)
				}
			})
		})
	}
}

// Another user restarts the server at a bad moment, and that boot uses up the rescue system armed for the install.
func TestAnotherBootThatUsesUpTheRescueSystemIsNoticed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why   string
		cloud bool
		late  bool // between the last check and the restart
		says  string
	}{
		{"Robot, after it was armed", false, false, "another boot used up the rescue activation"},
		{"Robot, right before the order", false, true, "worker-1 is running another OS: the rescue activation is used up"},
		{"Cloud, after it was armed", true, false, "another boot used up the rescue activation"},
		{"Cloud, right before the order", true, true, "worker-1 is running another OS: the rescue activation is used up"},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.New(t).WithExactPolling()
				var m *world.Machine
				restart := func() error {
					m.Reset()
					for m.ArmedRescue() != nil {
						time.Sleep(l.WorldSecond())
					}
					time.Sleep(time.Second) // Robot distinguishes boots by the second
					return nil
				}
				l.WrapDriver = (&driverHooks{afterArm: restart}).wrap
				if c.late {
					l.WrapDriver = (&driverHooks{afterArmedCheck: restart}).wrap
				}
				if c.cloud {
					l.CreateCluster(t, nil, []string{"worker-1"})
				} else {
					l.CreateCluster(t, []string{"worker-1"}, nil)
				}
				m = l.Machine(t, "worker-1")
				m.CutPower()
				m.OldSystem = true
				m.PowerOn()
				time.Sleep(60 * l.WorldSecond())
				l.StartEngine(t, workflow.Options{})
				begun := time.Now()
				wantLogInOrder(t, l, l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID), c.says, "rescue system responds")
				if took := time.Duration(float64(time.Since(begun)) * l.Speed); took > 8*time.Minute || c.cloud && took > 3*time.Minute {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}
