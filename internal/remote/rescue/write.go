package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// WriteRequest describes an image to write to a disk.
type WriteRequest struct {
	Token string // the operation's ID; makes the write idempotent and excludes other writers
	Disk  fleet.Disk
	URL   string // of the image: .raw, .raw.zst, .raw.xz or .raw.gz
	// SHA256 is the hex checksum of the file at URL, or "" if unknown. If it is set, the file is downloaded twice, so that a
	// wrong file is detected before any data is lost.
	SHA256 string
	// StallTimeout is how long the link may be down before the write gives up. The default is five minutes.
	StallTimeout time.Duration
}

// Exit codes of the scripts.
const (
	exitBusy         = 73 // another operation is writing
	exitChecksum     = 65 // wrong checksum, or the file cannot be unpacked
	exitNoDisk       = 66
	exitNoImage      = 69
	exitDiskInUse    = 71 // the disk is still in use
	exitDiskTooSmall = 75
	exitWrongArch    = 76
	exitClock        = 77
	exitMemory       = 78
)

// StartWrite starts a detached job that writes the image. It is idempotent for one token, and returns fleet.Conflict if another
// operation is writing on this machine.
func (s *Session) StartWrite(ctx context.Context, w WriteRequest) error {
	format, err := imageFormat(w.URL)
	if err != nil {
		return err
	}
	for _, name := range []string{"write-image.sh", "release-disk.sh", "boot-loader.sh"} {
		if err := s.uploadScript(ctx, name); err != nil {
			return err
		}
	}
	timeout := w.StallTimeout
	if timeout == 0 {
		timeout = 5 * time.Minute
	}
	return s.startDetached(ctx, "write-image.sh", w.Token, "/dev/"+w.Disk.Name, w.URL, format, strings.ToLower(w.SHA256), strconv.Itoa(int(timeout.Seconds())))
}

// startDetached runs an uploaded script in the background, under the lock for disk writers.
func (s *Session) startDetached(ctx context.Context, script, token string, args ...string) error {
	_, err := s.runScript(ctx, "start.sh", append([]string{script, token}, args...)...)
	exit := &ExitError{}
	if errors.As(err, &exit) && exit.Code == exitBusy {
		return fleet.Errorf(fleet.Conflict, "server %s: another operation is writing its disk", s.server).
			WithCause(fleet.Cause{Code: fleet.CodeDiskHeld}).
			WithHint("wait for it to finish. A new install reboots into the rescue system, which stops it")
	}
	return s.wrapNoSpaceError(err)
}

// uploadScript copies a script to workDir for detached jobs. A running job reads its script as it goes, so the file is replaced,
// never modified.
func (s *Session) uploadScript(ctx context.Context, name string) error {
	text, err := Scripts.ReadFile("scripts/" + name)
	if err != nil {
		return err
	}
	dest := workDir + "/" + name
	_, err = s.run(ctx, "mkdir -p "+workDir+" && cat > "+dest+".new && mv "+dest+".new "+dest, strings.NewReader(string(text)))
	return s.wrapNoSpaceError(err)
}

// wrapNoSpaceError explains "No space left on device": a rescue system keeps its files in memory. Other errors pass through.
func (s *Session) wrapNoSpaceError(err error) error {
	exit := &ExitError{}
	if !errors.As(err, &exit) || !strings.Contains(exit.Stderr, "No space left on device") {
		return err
	}
	return fleet.Errorf(fleet.Refused, "the rescue system of server %s has no memory left for files in %s: %w", s.server, workDir, err).
		WithCause(fleet.Cause{Code: fleet.CodeTools}).
		WithHint("free memory there (df -h %s), or retry the operation: it boots the rescue system again", workDir)
}

// imageFormat returns an image's compression format from its file extension.
func imageFormat(url string) (string, error) {
	path, _, _ := strings.Cut(url, "?")
	for _, format := range []string{"zst", "xz", "gz", "raw"} {
		if strings.HasSuffix(path, "."+format) {
			return format, nil
		}
	}
	return "", fleet.Errorf(fleet.Invalid, "image %s has an unknown format", fleet.RedactURL(url)).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("use a .raw, .raw.zst, .raw.xz or .raw.gz file")
}

// WriteStatus is the progress of the detached job that writes an image or loads a kernel.
type WriteStatus struct {
	Token    string // of the job; "" if none was started since the boot
	Phase    string // starting, checking, wiping, writing, verifying, written; stopped
	Running  bool
	Exit     int // the script's exit code; -1 until it has ended
	Done     int64
	Total    int64         // file size in bytes (Done: received so far); 0 while unknown
	Size     int64         // bytes of the image, unpacked; 0 while unknown
	Verified int64         // bytes of the image that were read back
	Written  int64         // bytes written to the disk, without skipped zeros
	Sparse   bool          // zeros were skipped
	Restarts int           // downloads restarted because the server could not resume
	SHA256   string        // of the file; "" until it is complete
	Elapsed  time.Duration // since the phase began
	Log      string        // the last lines
}

// WriteStatus reads the status of the current or last job.
func (s *Session) WriteStatus(ctx context.Context) (WriteStatus, error) {
	out, err := s.runScript(ctx, "write-status.sh")
	if err != nil {
		return WriteStatus{}, err
	}
	return parseWriteStatus(out), nil
}

const sectorSize = 512 // the unit of /sys/block/*/stat, regardless of the disk

func parseWriteStatus(out string) WriteStatus {
	fields, log, _ := strings.Cut(out, "\nlog=\n")
	values := map[string]string{}
	for line := range strings.Lines(fields) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[name] = value
	}

	number := func(name string) int64 {
		n, _ := strconv.ParseInt(values[name], 10, 64) // "" while unknown
		return n
	}
	st := WriteStatus{
		Token: values["token"], Phase: values["phase"], Running: values["running"] == "yes", Exit: -1,
		Done: number("passed"), Total: number("total"), Size: number("size"),
		Sparse: values["way"] == "sparse", Restarts: int(number("restarts")), SHA256: values["sha256"],
		Log: strings.TrimSpace(log),
	}

	if code, err := strconv.Atoi(values["exit"]); err == nil {
		st.Exit = code
	}
	if began := number("began"); began > 0 {
		st.Elapsed = time.Duration(max(0, number("time")-began)) * time.Second
	}

	switch st.Phase {
	case "verifying":
		st.Verified = number("copied")
	case "written":
		st.Verified, st.Done = st.Size, max(st.Done, st.Total)
	}

	if start := number("start"); start > 0 {
		end := number("sectors")
		if values["end"] != "" {
			end = number("end")
		}
		st.Written = max(0, end-start) * sectorSize
	}
	return st
}

// Progress returns the bytes done and the total for the current phase: of the file while writing, and of the image while
// verifying. total is 0 if unknown.
func (st WriteStatus) Progress() (done, total int64) {
	if st.Phase == "verifying" || st.Phase == "written" {
		return st.Verified, st.Size
	}
	return st.Done, st.Total
}

// Rate returns the bytes per second since the phase began, or 0 if unknown.
func (st WriteStatus) Rate() int64 {
	done, _ := st.Progress()
	if st.Elapsed <= 0 {
		return 0
	}
	return done * int64(time.Second) / int64(st.Elapsed)
}

// Remaining estimates the time left in the phase at its current rate. It returns 0 if unknown.
func (st WriteStatus) Remaining() time.Duration {
	done, total := st.Progress()
	rate := st.Rate()
	if rate == 0 || total <= done {
		return 0
	}
	return time.Duration((total-done+rate-1)/rate) * time.Second
}

// String formats the status for display: "writing, 120 of 220 MB, 40 MB/s, 3s left".
func (st WriteStatus) String() string {
	done, total := st.Progress()
	if st.Phase == "written" || done == 0 {
		return st.Phase
	}
	text := fmt.Sprintf("%s, %d MB", st.Phase, done/1e6)
	if total > 0 {
		text = fmt.Sprintf("%s, %d of %d MB", st.Phase, done/1e6, total/1e6)
	}
	if rate := st.Rate(); rate > 0 {
		text += fmt.Sprintf(", %d MB/s", rate/1e6)
	}
	if left := st.Remaining(); left > 0 {
		text += fmt.Sprintf(", %v left", left)
	}
	return text
}

// DiskUntouched reports whether the disk still has its old content. It is wiped only after all checks and downloads.
func (st WriteStatus) DiskUntouched() bool {
	return slices.Contains([]string{"", "starting", "checking", "downloading", "loading", "stopped"}, st.Phase)
}

// CancelWrite prevents the job of this token from wiping the disk, even if the job starts later. untouched reports whether
// nothing has been wiped since the boot.
func (s *Session) CancelWrite(ctx context.Context, token string) (untouched bool, err error) {
	if err := s.writeFile(ctx, "off."+token, nil); err != nil {
		return false, err
	}
	st, err := s.WriteStatus(ctx)
	if err != nil || st.Token != "" && (st.Token != token || !st.DiskUntouched()) {
		return false, err
	}
	scripts, err := s.run(ctx, "cat "+workDir+"/write-image.sh "+workDir+"/load-kernel.sh 2>/dev/null || true", nil)
	return st.Token == "" || strings.Contains(scripts, "$run/off."), err // a job started by an older manager ignores the file
}

// Err returns why the write failed, or nil if it succeeded or is still running. A write that neither runs nor has an exit code was killed.
func (st WriteStatus) Err(w WriteRequest) error {
	lastLine := strings.ReplaceAll(st.Log[strings.LastIndex(st.Log, "\n")+1:], w.URL, fleet.RedactURL(w.URL))
	switch {
	case st.Exit == 0 || st.Running:
		return nil
	case lastLine == "" && st.Exit > 0:
		lastLine = fmt.Sprintf("exit status %d", st.Exit)
	}
	if known, ok := exitFailures[st.Exit]; ok {
		return fleet.Errorf(known.kind, "%s", lastLine).WithCause(fleet.Cause{Code: known.code, Disks: []fleet.Disk{w.Disk}}).WithHint("%s", known.hint)
	}
	if st.Exit > 0 {
		return fleet.Errorf(fleet.Refused, "write to disk %s failed while %s: %s", w.Disk.ID(), st.Phase, lastLine).
			WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{w.Disk}}).
			WithHint("if the disk failed, ask Hetzner to replace it (serial number %s); otherwise retry the operation", w.Disk.Serial)
	}
	return fleet.Errorf(fleet.Unavailable, "write to disk %s was killed while %s", w.Disk.ID(), st.Phase).
		WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).
		WithHint("it was stopped manually or ran out of memory: check dmesg in the rescue system, then retry the operation")
}

// exitFailures describes the known exit codes of write-image.sh.
var exitFailures = map[int]struct {
	kind fleet.Kind
	code fleet.Code
	hint string
}{
	exitChecksum:     {fleet.Refused, fleet.CodeChecksum, "check the specified checksum, and whether the file was replaced; then retry the operation"},
	exitNoImage:      {fleet.Unavailable, fleet.CodeImageUnreachable, "check the image URL, and that the server can reach it; then retry the operation"},
	exitNoDisk:       {fleet.Refused, fleet.CodeNoDisk, "disk names change between boots, and failed disks disappear (see dmesg in the rescue system): retry the operation"},
	exitDiskInUse:    {fleet.Refused, fleet.CodeDiskHeld, "log in to the rescue system, stop whatever uses the disk (lsblk shows it), then retry the operation"},
	exitDiskTooSmall: {fleet.Refused, fleet.CodeImage, "assign a larger disk, or use another image"},
	exitWrongArch:    {fleet.Refused, fleet.CodeImage, "use the image for this machine: TALOS_AMD64_IMAGE_URL and TALOS_ARM64_IMAGE_URL, or the factory's"},
	exitClock:        {fleet.Refused, fleet.CodeTools, "set the clock in the rescue system (date -s '…' && hwclock --systohc), then retry the operation"},
	exitMemory:       {fleet.Refused, fleet.CodeTools, "check df -h /run in the rescue system, then retry the operation"},
}
