package machine

import "time"

// Grant is a baton, slot or partition in a relay's answer.
type Grant struct {
	Epoch           uint64
	Slot, Partition int
	State           []byte
	StateBytes      int
	YieldMs         int64
}

// Role is a relay's answer about one session.
type Role struct {
	Grant
	Session, Error  string
	Leads           bool
	LeadsMs         int64
	Partitions      []Grant
	Seen, EndReason string
}

// Listed is an item in a request's list of sessions.
type Listed struct {
	Session string `json:"session"`
	Seen    string `json:"seen,omitempty"`
}

// Request is a request to /v1/sessions. The driver omits the fields with zero
// values, and numbers each save.
type Request struct {
	Op, Session, Seen         string
	EndReason                 string
	Sessions                  []Listed
	Partition, Weight         *int
	Epoch                     uint64
	State                     []byte
	Wait                      time.Duration
	Stopped, Finished, Detach bool
	Begun                     map[int]uint64
}

// Result is what the work leaves behind.
type Result struct {
	State    []byte // nil if the work left no state, or an empty state
	HadState bool   // the term inherited or saved a state, which the cluster may still have
	Finished bool   // the work succeeded while its term lasted
	Failed   bool   // it returned an error, panicked or ran too long while its term lasted
}

// mustErase reports whether an empty save is due, because a yield or close
// without a state would leave the saved state in place.
func (r Result) mustErase() bool { return r.HadState && r.State == nil }

// One late answer may be due to a pause or an election.
const lateAnswersMax = 2

// Timing has the durations that follow from a session's TTL, and the speed of its link.
type Timing struct {
	TTL         time.Duration
	Wait        time.Duration // how long a renewal waits for news
	pause       time.Duration // spaces the requests that a relay doesn't let wait
	lateAnswers int
}

// NewTiming takes the session's TTL, which is a quarter longer than the caller's.
func NewTiming(ttl time.Duration) Timing {
	wait := (ttl / 10).Truncate(time.Millisecond)
	return Timing{TTL: ttl, Wait: wait, pause: min(wait, time.Second)}
}

// rightUntil counts a right from its request, and leaves a margin for late timers.
func (t *Timing) rightUntil(sent time.Duration, r Role) time.Duration {
	return sent + time.Duration(r.LeadsMs)*time.Millisecond - t.TTL/100
}

// isFresh reports whether a right is long enough to begin a term.
func (t *Timing) isFresh(now, until time.Duration) bool { return until-now > t.Wait }

// noteLatency returns true for a late answer. A right must last for two requests.
func (t *Timing) noteLatency(took time.Duration) (isLate bool) {
	if isLate = took > t.TTL/2; isLate {
		t.lateAnswers++
	} else if took < t.TTL/3 {
		t.lateAnswers = 0
	}
	return isLate
}

// isTooSlow reports whether answers take too long to renew a right before it expires.
func (t *Timing) isTooSlow() bool { return t.lateAnswers >= lateAnswersMax }
