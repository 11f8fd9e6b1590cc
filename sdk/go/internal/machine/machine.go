// Package machine makes the library's decisions about locks, renewals,
// partitions and runs of jobs. It does no I/O and reads no clock: a driver passes
// in events with the time, and carries out the actions.
//
// The libraries for Node.js and Python have the same machines.
// docs/internals/server-libraries.md lists their states.
package machine

import (
	"math"
	"time"
)

// Never is later than all other times. A time is a reading of the driver's clock.
const Never = time.Duration(math.MaxInt64)

// State names the state of a machine.
type State string

// The states of a Lock.
const (
	StateOpening  State = "opening"
	StateWaiting  State = "waiting"
	StateChoosing State = "choosing"
	StateGranted  State = "granted"
	StateLeading  State = "leading"
	StateStopping State = "stopping"
	StateLost     State = "lost"
	StateClosing  State = "closing"
	StateClosed   State = "closed"
)

// The states of Partitions between StateOpening and StateClosing.
const (
	StateServing  State = "serving"
	StateLeaving  State = "leaving"
	StateDraining State = "draining"
)

// The states of Renewals.
const (
	StateIdle      State = "idle"
	StatePrompt    State = "prompt"
	StateGathering State = "gathering"
)

// The states of a Run.
const (
	StateAsking    State = "asking"
	StatePausing   State = "pausing"
	StateLocking   State = "locking"
	StateBeginning State = "beginning"
	StateRunning   State = "running"
	StateFinishing State = "finishing"
	StateUnlocking State = "unlocking"
	StateDone      State = "done"
)

// Outcome says how a request, a term, the work or a whole call has ended.
type Outcome string

// How a request has failed. Held and Refused can also end a call.
const (
	Retry    Outcome = "retry"    // a repeat may succeed
	Gone     Outcome = "gone"     // the session has ended
	Held     Outcome = "held"     // another session has the baton
	Conflict Outcome = "conflict" // a worker got 409
	Stale    Outcome = "stale"    // a run no longer has its lock
	Refused  Outcome = "refused"  // any other error that a repeat can't cure
)

// Why a term has ended.
const (
	Handoff Outcome = "handoff"
	Lost    Outcome = "lost"
	Expired Outcome = "expired"
	Stopped Outcome = "stopped"
)

// How the work of a run has ended.
const (
	Succeeded   Outcome = "succeeded"
	Threw       Outcome = "threw"       // it returned an error, or panicked
	Interrupted Outcome = "interrupted" // it returned nil after it was told to stop
	Overran     Outcome = "overran"
)

// The other ends of a call.
const (
	Released    Outcome = "released"
	Unavailable Outcome = "unavailable"
	Cancelled   Outcome = "cancelled"
	Reopen      Outcome = "reopen"     // the worker needs a new session
	Unrecorded  Outcome = "unrecorded" // the work succeeded, but the key may run again
	KeyFinished Outcome = "finished"
	KeyFailed   Outcome = "failed"
	KeyRunning  Outcome = "running"
)

// base has a machine's state, and the time and actions of its current step.
type base struct {
	state   State
	now     time.Duration
	actions []Action
}

// State returns the machine's state.
func (b *base) State() State { return b.state }

func (b *base) emit(a Action) { b.actions = append(b.actions, a) }

// min and max are built in since Go 1.21.
func min(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func max(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}
