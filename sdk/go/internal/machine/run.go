package machine

import "time"

const (
	// A caller that may skip asks about its key at these intervals while it waits.
	pollFirst, pollLongest = 50 * time.Millisecond, time.Second
	// A run's end is retried for so many of the client's timeouts, even without a right.
	finishTimeouts = 6
)

// RunOptions configure a Run.
type RunOptions struct {
	Relays                int
	Timeout               time.Duration
	WaitUntil, RetryUntil time.Duration // as in LockOptions
	Skip, SkipBusy        bool
	Safe                  bool // interrupted work is a failed attempt
}

// JobAnswer is a relay's answer to begin. The answer to finish is empty.
type JobAnswer struct {
	Status   string
	RetryMs  int64 `json:"retry_ms"`
	Busy     bool
	Warnings []Warn
}

// Run is one call of Once. The relay decides whether the key is due, and keeps
// the records. The job's lock is a Lock, which the driver runs for this machine.
type Run struct {
	base
	options     RunOptions
	wakeAt      time.Duration
	warned      map[string]bool
	paused      time.Duration // the time spent in backoff, which doesn't count against the wait
	failures    int           // requests in a row without an answer
	falseStarts int           // terms that were lost before their attempt was recorded
	poll        time.Duration
	wasHeld     bool // the wait for the lock has reached its limit
	how         Outcome
	finishUntil time.Duration
	outcome     Outcome // without an outcome, the machine asks again after the unlock
}

// NewRun returns a machine that waits for Start.
func NewRun(o RunOptions) *Run {
	return &Run{base: base{state: StateAsking}, options: o, wakeAt: Never, warned: map[string]bool{}}
}

// WakeAt returns when the machine needs a Tick.
func (m *Run) WakeAt() time.Duration { return m.wakeAt }

// Step applies an event, and returns the actions that follow from it.
func (m *Run) Step(now time.Duration, event Event) []Action {
	m.now, m.actions = now, nil
	switch e := event.(type) {
	case Start:
		m.enter(StateAsking, Ask{})
	case Tick:
		if now >= m.wakeAt && m.state == StateLocking {
			m.enter(StateLocking, Ask{})
		} else if now >= m.wakeAt {
			m.enter(StateAsking, Ask{})
		}
	case Answered:
		m.onAnswer(e.JobAnswer)
	case Failed:
		m.onFailure(e)
	case Locked:
		if m.state == StateLocking {
			m.enter(StateBeginning, Begin{})
		}
	case Ended:
		if m.state == StateBeginning {
			m.startOver()
		}
	case Returned:
		if m.state == StateRunning {
			m.onReturn(e.How)
		}
	case Unlocked:
		m.onUnlocked(e.Outcome)
	case Stop:
		m.onStop()
	}
	return m.actions
}

func (m *Run) onAnswer(a JobAnswer) {
	m.failures = 0
	for _, warning := range a.Warnings {
		m.warn(warning)
	}
	switch outcome := m.outcomeOf(a); {
	case m.state == StateAsking && outcome != "":
		m.done(outcome)
	case m.state == StateAsking:
		m.contend(time.Duration(a.RetryMs) * time.Millisecond)
	case m.state == StateLocking && outcome == "":
		m.schedulePoll()
	case m.state == StateBeginning && a.Status == "begun":
		m.enter(StateRunning, Work{})
	case m.state == StateLocking, m.state == StateBeginning:
		m.unlock(outcome)
	case m.state == StateFinishing:
		m.unlock(m.how)
	}
}

func (m *Run) skips() bool { return m.options.Skip || m.options.SkipBusy }

// outcomeOf returns an outcome if this caller has nothing to run or to wait for.
func (m *Run) outcomeOf(a JobAnswer) Outcome {
	switch status := Outcome(a.Status); {
	case status == KeyFinished, status == KeyFailed:
		return status
	case status == KeyRunning && m.skips(), a.Busy && m.options.SkipBusy:
		return KeyRunning
	}
	return ""
}

// afterPauses postpones a limit by the time spent in backoff.
func (m *Run) afterPauses(limit time.Duration) time.Duration {
	return min(limit, Never-m.paused) + m.paused
}

func (m *Run) contend(backoff time.Duration) {
	switch {
	case backoff > 0:
		m.state, m.wakeAt, m.wasHeld = StatePausing, m.now+backoff, false
		m.paused += backoff
	case m.wasHeld:
		m.done(Held)
	default:
		m.enter(StateLocking, TakeLock{m.afterPauses(m.options.WaitUntil)})
		// Replicas that start together all find the key due. A poll ends the wait
		// of the losers once the winner has begun.
		if m.skips() {
			m.poll = pollFirst
			m.schedulePoll()
		}
	}
}

func (m *Run) schedulePoll() {
	m.wakeAt, m.poll = m.now+m.poll, min(2*m.poll, pollLongest)
}

func (m *Run) onFailure(f Failed) {
	switch mayRetry := f.Failure == Retry; {
	case m.state == StateAsking && mayRetry:
		m.askAgain()
	case m.state == StateAsking:
		m.done(Refused)
	case m.state == StateLocking:
		if !mayRetry {
			m.emit(Report{})
		}
		m.schedulePoll()
	case m.state == StateBeginning && mayRetry:
		// The attempt may be recorded, so the wait's limit no longer applies.
		m.enter(StateBeginning, Begin{})
	case m.state == StateBeginning && f.Failure == Stale:
		m.startOver()
	case m.state == StateBeginning:
		m.unlock(Refused)
	case m.state == StateFinishing && mayRetry && (f.Holds || m.now < m.finishUntil):
		m.enter(StateFinishing, Finish{m.how})
	case m.state == StateFinishing && m.how == Succeeded:
		m.unlock(Unrecorded)
	case m.state == StateFinishing:
		// The work's own failure matters more to the caller than a missing record.
		m.emit(Report{})
		m.unlock(m.how)
	}
}

// givesUp gives each relay an attempt, however short the wait is, as a Lock does.
func (m *Run) givesUp(attempts int) bool {
	return attempts > m.options.Relays && m.now >= m.afterPauses(m.options.RetryUntil)
}

func (m *Run) startOver() {
	if m.falseStarts++; m.givesUp(m.falseStarts) {
		m.unlock(Unavailable)
	} else {
		m.unlock("")
	}
}

func (m *Run) askAgain() {
	if m.failures++; m.givesUp(m.failures) {
		m.done(Unavailable)
	} else {
		m.enter(StateAsking, Ask{})
	}
}

func (m *Run) onReturn(how Outcome) {
	if how == Interrupted && !m.options.Safe {
		m.warn(Warn{Code: string(Interrupted)})
		how = Succeeded
	}
	m.how, m.finishUntil = how, m.now+finishTimeouts*m.options.Timeout
	m.enter(StateFinishing, Finish{how})
}

func (m *Run) onUnlocked(lock Outcome) {
	switch {
	case m.outcome != "":
		m.done(m.outcome)
	case lock == Unavailable, lock == Refused, lock == Cancelled:
		m.done(lock)
	default:
		// Even after Held: the holder may just have finished this key.
		m.wasHeld = lock == Held
		m.enter(StateAsking, Ask{})
	}
}

// onStop never cancels Finish, because the key would run again without it.
func (m *Run) onStop() {
	switch {
	case m.state == StateAsking, m.state == StatePausing:
		m.done(Cancelled)
	case m.state == StateLocking, m.state == StateBeginning:
		m.unlock(Cancelled)
	case m.state == StateUnlocking && m.outcome == "":
		m.outcome = Cancelled
	}
}

func (m *Run) warn(w Warn) {
	if !m.warned[w.Code] {
		m.warned[w.Code] = true
		m.emit(w)
	}
}

func (m *Run) unlock(outcome Outcome) {
	m.outcome = outcome
	m.enter(StateUnlocking, Unlock{})
}

func (m *Run) done(outcome Outcome) { m.enter(StateDone, Done{outcome}) }

func (m *Run) enter(state State, a Action) {
	m.state, m.wakeAt = state, Never
	m.emit(a)
}
