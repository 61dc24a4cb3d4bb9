package workflow

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/rivertype"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// maxHeld limits the operations that a replica handles at once. Most of them are sleeping.
	maxHeld = 2000
	// jobTimeout exceeds the longest job (see maxJobDuration and MaxStepTimeout). River treats longer jobs as stuck.
	jobTimeout = MaxStepTimeout + 3*time.Minute
	queueName  = "operations"
)

// checkArgs is the job that checks one operation. InsertedBy and Round deduplicate jobs (see enqueueDueJobs). Round is 0 for
// jobs caused by a request, which are never deduplicated.
type checkArgs struct {
	Operation  string `json:"operation" river:"unique"`
	InsertedBy string `json:"by" river:"unique"` // id of the process
	Round      int64  `json:"round" river:"unique"`
}

// Kind returns the job name that River stores.
func (checkArgs) Kind() string { return "look" }

// checkWorker is our only River worker.
type checkWorker struct {
	river.WorkerDefaults[checkArgs]
	work func(ctx context.Context, id string) (snooze time.Duration, again bool)
}

// Work advances an operation for as long as its waits are short. It never returns a failure, because the journal records those.
func (w *checkWorker) Work(ctx context.Context, job *river.Job[checkArgs]) error {
	snooze, again := w.work(ctx, job.Args.Operation)
	if again {
		return river.JobSnooze(max(snooze, 0))
	}
	return nil
}

// queue wraps River to hide its type parameter.
type queue struct {
	start  func(ctx context.Context) error
	stop   func(ctx context.Context) error
	kill   func(ctx context.Context) error
	insert func(ctx context.Context, ids []string, round int64) error
}

func newQueue[TTx any](driver riverdriver.Driver[TTx], work func(context.Context, string) (time.Duration, bool), o Options) (queue, error) {
	workers := river.NewWorkers()
	if err := river.AddWorkerSafely(workers, &checkWorker{work: work}); err != nil {
		return queue{}, fmt.Errorf("river: %w", err)
	}
	processID := clientID(o.Replica)
	client, err := river.NewClient(driver, &river.Config{
		ID:                          processID,
		Queues:                      map[string]river.QueueConfig{queueName: {MaxWorkers: maxHeld}},
		Workers:                     workers,
		PollOnly:                    o.PollOnly,
		FetchCooldown:               min(10*time.Millisecond, o.PollInterval),
		FetchPollInterval:           o.PollInterval,
		JobTimeout:                  jobTimeout,
		RescueStuckJobsAfter:        jobTimeout + time.Minute,
		CompletedJobRetentionPeriod: time.Minute, // the journal has the same information
		CancelledJobRetentionPeriod: time.Minute,
		DiscardedJobRetentionPeriod: time.Minute,
		Logger:                      slog.New(warnOnlyHandler{o.Log.Handler()}),
	})
	if err != nil {
		return queue{}, fmt.Errorf("river: %w", err)
	}

	return queue{
		start: client.Start,
		stop:  client.Stop,
		kill:  client.StopAndCancel,
		insert: func(ctx context.Context, ids []string, round int64) error {
			return insertJobs(ctx, client, ids, processID, round)
		},
	}, nil
}

func insertJobs[TTx any](ctx context.Context, client *river.Client[TTx], ids []string, insertedBy string, round int64) error {
	jobs := make([]river.InsertManyParams, len(ids))
	for i, id := range ids {
		opts := &river.InsertOpts{Queue: queueName, MaxAttempts: 3}
		if round != 0 {
			opts.UniqueOpts = river.UniqueOpts{ByArgs: true, ByState: []rivertype.JobState{
				rivertype.JobStateAvailable, rivertype.JobStatePending, rivertype.JobStateRunning, rivertype.JobStateScheduled,
			}}
		}
		jobs[i] = river.InsertManyParams{Args: checkArgs{Operation: id, InsertedBy: insertedBy, Round: round}, InsertOpts: opts}
	}
	_, err := client.InsertMany(ctx, jobs)
	return err
}

// clientID returns an id that is unique to this process and at most 100 characters long, as River requires.
func clientID(replica string) string {
	return fmt.Sprintf("%.70s-%s", replica, fleet.NewID())
}

// warnOnlyHandler drops River's debug and info messages.
type warnOnlyHandler struct{ slog.Handler }

func (h warnOnlyHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && h.Handler.Enabled(ctx, l)
}

func (h warnOnlyHandler) WithAttrs(as []slog.Attr) slog.Handler {
	return warnOnlyHandler{h.Handler.WithAttrs(as)}
}

func (h warnOnlyHandler) WithGroup(name string) slog.Handler {
	return warnOnlyHandler{h.Handler.WithGroup(name)}
}
