package machine

import "time"

// Action is one of the types in this file.
type Action any

// The actions of several machines.
type (
	// Begin starts a term. From a Run, it has no fields, and records the attempt.
	Begin struct {
		Session         string
		Slot, Partition int
		Epoch           uint64
		State           []byte
		HadState        bool
		Until           time.Duration
	}
	// Extend prolongs the right of the session's terms.
	Extend struct{ Until time.Duration }
	// End tells the work to stop.
	End struct {
		Partition int
		Reason    Outcome
		Why       string
	}
	// Close sends the requests in order. With Hurry, the caller waits for no retry.
	Close struct {
		Requests []Request
		Hurry    bool
	}
	// Late reports an answer that took too long for the TTL.
	Late struct{ Took time.Duration }
	// Report reports the last refusal.
	Report struct{}
	// Done is the last action.
	Done struct{ Outcome Outcome }
)

// The actions of a Lock.
type (
	// Open opens a session, or one for each slot.
	Open struct{ NewID bool }
	// Renew renews the sessions, and may wait for news until AnswerBy.
	Renew struct {
		Sessions []string
		Seen     string
		AnswerBy time.Duration
	}
)

// SendList is the action of Renewals: it renews these locks in one request.
type SendList struct {
	Locks []any
	Wait  time.Duration
}

// The actions of Partitions.
type (
	// Send makes one attempt.
	Send struct{ Request Request }
	// Cancel abandons the waiting renewal.
	Cancel struct{}
	// Unsaved reports the states that weren't handed over.
	Unsaved struct{ Count int }
)

// The actions of a Run.
type (
	// Ask reads the key's status.
	Ask struct{}
	// TakeLock starts a Lock.
	TakeLock struct{ WaitUntil time.Duration }
	// Work calls the work.
	Work struct{}
	// Finish records how the work has ended.
	Finish struct{ How Outcome }
	// Unlock releases the lock, or ends the wait for it.
	Unlock struct{}
	// Warn passes a warning to the app.
	Warn struct{ Code, Message string }
)
