// Package workflow runs operations durably. An operation is a list of named steps, recorded in a [Journal] as they happen, and
// survives a crash at any point. The package knows no domain: package operation defines the kinds, package store owns the
// tables, and River only delivers "check operation X" jobs.
//
// The states of an operation:
//
//	 Enqueue
//	    │
//	    ▼        claim                     last step done
//	┌─pending──────────────▶ running ───────────────────────▶ succeeded
//	│   ▲  ▲                 │ ▲ │ │
//	│   │  │ Answer          │ │ │ └─ permanent, or too many ─▶ failed ────┐
//	│   │  └───── asking ◀───┘ │ │        errors in a row                  │
//	│   │           │   Ask    │ └─ Wait, Retry, an error ─▶ waiting ─┐    │
//	│   │           │          └──────────── at WaitUntil, Wake ──────┘    │
//	│   │           │ Cancel (of running and waiting too)                  │
//	└───│───────────┴─────────────────────────────────────▶ cancelled ──┐  │
//	    └───────────────────────── Retry, at the step it stood at ──────┴──┘
//
// SkipStep skips the step that an operation waits or failed at, if its kind allows that. The step is marked Skipped at once, the
// operation becomes pending, and the next slice enters the following step.
//
// A kind with OnCancel or OnFail stays in the waiting state until its clean-up has run, and only then becomes cancelled or failed.
//
// An operation advances in slices. A slice claims the operation for a lease and runs steps until one waits, asks or fails, or
// the slice's time budget ends. It then writes the result and releases the lease. Every write carries the claim's revision. If
// another replica has claimed the operation, or a person has cancelled it, the write is rejected and the slice stops. So no two
// replicas finish or run the same step, provided that steps respect their context, which always ends before the lease.
//
// River is not the source of truth. Its jobs are inserted outside the journal's transactions and may be lost or duplicated; the
// claim decides whether an operation is due. Every few seconds each replica queries the journal for due operations and makes
// sure that they have a job. When a killed replica's lease expires, another replica resumes at the step that was running. Steps
// must therefore check the current state before they act: any step may run twice.
//
// The package deliberately does not hold a database transaction or block in a step while a server boots (the step checks and
// returns [Wait]). It runs no compensations: steps are retried, and OnCancel and OnFail release resources. Steps cannot be
// renamed, because their names are stored.
//
// Its record is fleet.Operation. A type of its own would need a conversion in each of store, api and web.
package workflow
