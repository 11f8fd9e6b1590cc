package machine

import "time"

// Event is one of the types in this file.
type Event any

// The events of several machines.
type (
	// Start is the first event.
	Start struct{}
	// Tick is due at WakeAt. An earlier Tick is harmless.
	Tick struct{}
	// Stop says that the caller's context has ended.
	Stop struct{}
	// Closed follows the action Close.
	Closed struct{}
	// Failed follows a failed attempt, and the pause before its retry.
	Failed struct {
		Failure Outcome
		Holds   bool // for a Run: it still has its lock
	}
	// Answered has a relay's answer to the pending request.
	Answered struct {
		Sent      time.Duration
		Crowded   bool
		Roles     []Role // for a Lock
		Role      *Role  // for Partitions, except after a yield or save
		JobAnswer        // for a Run
	}
	// Returned says that the work has returned, or is no longer awaited.
	Returned struct {
		Result
		Partition int
		Expired   bool    // for Partitions: the right ran out, so the work may begin again
		How       Outcome // for a Run
	}
)

// The events of Renewals.
type (
	// Add queues a lock's renewal. Lock is any comparable value.
	Add struct {
		Lock     any
		Sessions int
		AnswerBy time.Duration
	}
	// Remove takes a lock out of the queue.
	Remove struct{ Lock any }
	// Settled says that a request has ended.
	Settled struct {
		Sent     time.Duration
		Sessions int
	}
)

// The events that a Run gets for the Begin, End and Done of its lock.
type (
	Locked   struct{}
	Ended    struct{}
	Unlocked struct{ Outcome Outcome }
)
