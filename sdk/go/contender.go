package baton

import (
	"context"
	"fmt"
	"sync"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// Work that still runs this long after the end of its right gets a warning.
const outlivedAfter = time.Second

// A contender drives the machine of one lock. It has no goroutine of its own: the
// caller's goroutine opens and closes the sessions, and the client's renewer
// renews them.
type contender struct {
	*session
	parent    context.Context // of the term
	waitUntil time.Duration   // by now()
	// The actions for the caller's goroutine: Open, Close, Begin and Done. The
	// machine waits for the result of each before it gives the next.
	tasks        chan machine.Action
	alarm        alarm
	releasing    sync.Once
	outcome      machine.Outcome // once the machine is done
	stateRefusal error           // of the last close

	mu      sync.Mutex // guards the rest, and the session's route during a renewal
	machine *machine.Lock
	renewal *renewal // queued or sent
	failure error    // of the last request
	term    *Term
}

// contend starts a contender. The caller must await it, and release its term.
func (c *Client) contend(parent context.Context, group string, o LeadOptions, waitUntil time.Duration) *contender {
	s := c.newSession(group, o.TTL, o.StopTimeout, fields{
		"device": o.Device, "priority": o.Priority, "features": o.Features,
		"slots": o.Slots, "pool": o.Pool, "role": o.Role,
	})
	s.lockName, s.tokens = c.lockName(group, o), &c.lockTokens
	if o.inRoom {
		delete(s.opening, "user")
		s.opening["room"] = group
	}
	s.defaults["try"] = o.Wait < 0 // without it, an open that doesn't lead tells as much
	if o.Device == "" && o.Slots == 0 {
		s.opening["device"], s.defaults["in_order"] = processName(), true
	}
	l := &contender{session: s, parent: parent, waitUntil: waitUntil, tasks: make(chan machine.Action, 1)}
	l.machine = machine.NewLock(machine.LockOptions{
		TTL: s.ttl, Relays: len(c.options.Relays), WaitUntil: waitUntil, RetryUntil: waitUntil,
	})
	l.alarm.ring = func() { l.dispatch(machine.Tick{}) }
	c.needSpare()
	l.dispatch(machine.Start{})
	return l
}

func (l *contender) dispatch(event machine.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step(now(), event)
}

// step needs the mutex, and never blocks.
func (l *contender) step(at time.Duration, event machine.Event) {
	held := l.machine.Holds()
	for _, action := range l.machine.Step(at, event) {
		switch a := action.(type) {
		case machine.Renew:
			l.renewal = &renewal{Renew: a, owner: l, route: *l.route, until: never}
			if l.machine.Holds() {
				l.renewal.until = l.term.rightUntil()
			}
			l.client.renewer.add(at, l.renewal)
		case machine.Begin:
			l.term = l.newTerm(l.parent, a)
			l.tasks <- a
		case machine.Extend:
			l.term.extend(a.Until)
		case machine.End:
			l.term.obey(a)
		case machine.Late:
			go l.reportLate(a)
		default:
			if l.renewal != nil {
				l.client.renewer.remove(l.renewal)
				l.renewal = nil
			}
			l.tasks <- a
		}
	}
	if held && l.machine.State() == machine.StateLost {
		time.AfterFunc(longer(l.term.left(), 0)+outlivedAfter, func() {
			if l.term.isWorking.Load() {
				l.warnOutlived()
			}
		})
	}
	l.client.alarms.set(&l.alarm, l.machine.WakeAt())
}

func (l *contender) warnOutlived() {
	l.client.warn("outlived", l.group, fmt.Errorf("baton: the work of %q has outlived its term, so another worker may have run beside it; "+
		"stop when the context ends, and use Lock to get an error", l.group))
}

// warnOfRefusedState is for the safe forms, where an error would suggest that the
// work hasn't been done.
func (l *contender) warnOfRefusedState() {
	if l.stateRefusal != nil {
		l.client.warn("state", l.group, fmt.Errorf("baton: the lock %q was released without its state: %w", l.group, l.stateRefusal))
	}
}

// renewed takes the result of a renewal, unless a close has overtaken it.
func (l *contender) renewed(at time.Duration, r *renewal, used *route, result machine.Event, failure error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewal == r {
		l.renewal, l.failure, l.progress = nil, failure, used.progress
		l.step(at, result)
	}
}

func (l *contender) holds() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.machine.Holds()
}

// await returns true when the term has begun. It returns false when the machine
// is done, or at a value from interrupt.
func (l *contender) await(ctx context.Context, interrupt <-chan time.Time) bool {
	for cancelled := ctx.Done(); ; {
		var task machine.Action
		select {
		case task = <-l.tasks:
		case <-cancelled:
			cancelled = nil
			l.dispatch(machine.Stop{})
		case <-interrupt:
			return false
		}
		switch a := task.(type) {
		case machine.Open:
			result := l.openSessions(ctx, a)
			if ctx.Err() != nil {
				l.dispatch(machine.Stop{}) // before a grant can begin a term
			}
			l.dispatch(result)
		case machine.Close:
			if a.Hurry {
				go l.closeAll(a.Requests)
			} else {
				l.stateRefusal = l.closeAll(a.Requests)
			}
			l.dispatch(machine.Closed{})
		case machine.Begin:
			return true
		case machine.Done:
			l.outcome = a.Outcome
			l.client.closer.contenders.Add(-1)
			return false
		}
	}
}

// openSessions makes one attempt. But a rate limit says nothing about the baton,
// so even a try repeats that refusal within the client's timeout.
func (l *contender) openSessions(ctx context.Context, a machine.Open) machine.Event {
	if a.NewID {
		l.opening["id"] = newID()
	}
	deadline := now() + l.client.options.Timeout
	defer l.client.opens.enter(ctx, longer(l.waitUntil, deadline))()
	if !l.hasSucceeded {
		l.relay = l.client.relay.Load() // the client may have moved on meanwhile
	}
	for ctx.Err() == nil {
		var answer sessionAnswer
		sent, attempt := now(), l.attempt(0, deadlineOf(ctx))
		attempt.least = patience
		l.failure = l.open(attempt, &answer)
		switch e := asError(l.failure); {
		case l.failure == nil:
			return machine.Answered{Sent: sent, Roles: answer.roles()}
		case e.held:
			return machine.Failed{Failure: machine.Held}
		case l.retry(ctx, l.failure) != nil:
			return machine.Failed{Failure: machine.Refused}
		case e.retryAfter == 0 || now() >= deadline:
			return machine.Failed{Failure: machine.Retry}
		}
	}
	return machine.Failed{Failure: machine.Retry}
}

// withdraw ends the wait, and passes on a grant that has arrived meanwhile.
func (l *contender) withdraw() {
	cancelled, cancel := context.WithCancel(context.Background())
	if cancel(); l.await(cancelled, nil) {
		l.release()
	}
}

// release ends the term and passes the baton on. Any goroutine may call it, even
// repeatedly.
func (l *contender) release() {
	l.releasing.Do(func() {
		l.term.end(ErrClosed)
		l.term.isWorking.Store(false)
		l.dispatch(machine.Returned{Result: l.term.takeResult()})
		l.await(context.Background(), nil)
	})
}

// loss returns an error if the baton was gone before its release.
func (l *contender) loss() error {
	switch {
	case l.outcome == machine.Lost:
		return ErrLost
	case l.outcome == machine.Expired, l.term.ended() == ErrExpired:
		return ErrExpired
	}
	return nil
}
