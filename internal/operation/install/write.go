package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const stepWriteImage = "write the image"

const (
	writePollInterval = 2 * time.Second
	writeTimeout      = 60 * time.Minute
	maxWrites         = 4
)

// writeImage has the rescue system write the image, and polls for the result. The write is detached: it continues if the manager
// dies, and is not started twice for one operation.
func (o *Operations) writeImage(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	state, options, err := o.markWriting(ctx, run)
	if err != nil {
		return err
	}

	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return err
	}
	defer session.Close()

	w := rescue.WriteRequest{Token: state.writeToken(run), Disk: state.Disk, URL: state.Image, SHA256: options.ImageSHA256}
	status, err := session.WriteStatus(ctx)
	if err != nil {
		return err
	}

	if status.Token != w.Token {
		if err := o.startWrite(ctx, run, session, s, state, w); err != nil {
			return o.WaitIfBusy(err, "an earlier attempt to finish writing")
		}
		return o.Wait("the image to be written", writePollInterval)
	}

	done, total := status.Progress()
	run.Progress(ctx, done, total, "bytes")
	if err := status.Err(w); err != nil {
		return o.handleWriteFailure(ctx, run, state, status.DiskUntouched(), false, err)
	}

	if status.Phase != "written" || status.Exit != 0 {
		return o.WaitAtMost("the image to be written ("+status.String()+")", writePollInterval, writeTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{state.Disk}}).
			WithHint("log in to the rescue system (%s) and check /run/talos-manager/log", fleet.Command("server ssh", s.Ref()))
	}
	run.Log(ctx, "wrote and verified the %d MB image; %d MB had to be written; SHA-256 of the file: %s", status.Size/1e6, status.Written/1e6, status.SHA256)
	return o.recordInstalled(ctx, s, state.Disk, fleet.BootImage)
}

// handleWriteFailure makes the next attempt a new write. It fails the operation after maxWrites attempts, or at once if
// permanent is set. It counts the failures itself, because the engine does not count them across a pause.
func (o *Operations) handleWriteFailure(ctx context.Context, run *workflow.Run, state installState, diskUntouched, permanent bool, err error) error {
	if advice := fleet.AdviceOf(err); fleet.CauseOf(err).Code == fleet.CodeChecksum {
		err = fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("%s; with another checksum: %s", advice, fleet.Command("operation retry", run.ID(), "--image-sha256", "SHA256"))
	}
	state.FailedWrites++
	if diskUntouched {
		state.WriteStarted = false
	}
	if err := installStateKey.Set(ctx, run, state); err != nil {
		return err
	}
	if permanent || state.FailedWrites%maxWrites == 0 {
		return workflow.Permanent(err)
	}
	return workflow.RetryCounted(err, o.Paced(time.Duration(state.FailedWrites)*10*time.Second), state.FailedWrites%maxWrites+1, maxWrites)
}

func (o *Operations) markWriting(ctx context.Context, run *workflow.Run) (state installState, options Options, err error) {
	if options, err = installOptions(run); err != nil {
		return state, options, err
	}
	if state, err = installStateKey.Get(run); err != nil || state.WriteStarted {
		return state, options, err
	}
	state.WriteStarted = true
	return state, options, installStateKey.Set(ctx, run, state)
}

// startWrite verifies the chosen disk once more, because device names change between boots, and starts the write.
func (o *Operations) startWrite(ctx context.Context, run *workflow.Run, session *rescue.Session, s fleet.Server, state installState, w rescue.WriteRequest) error {
	facts, err := session.Facts(ctx)
	if err != nil {
		return err
	}
	disk, err := o.findChosenDisk(run, s, state, facts)
	if err != nil {
		return err
	}
	run.Log(ctx, "writing %s to %s", fleet.RedactURL(w.URL), fleet.DescribeDisks([]fleet.Disk{disk}))
	return session.StartWrite(ctx, w)
}
