package baton

import (
	"context"
	"time"
)

// A waitLimit ends the wait for a baton. It cuts no request short, because only
// an answer tells a free baton from a held one.
type waitLimit struct {
	until time.Duration // by now()
	tries bool          // the caller doesn't queue at all
	// The requests in a row that have brought no decision.
	undecided int
}

func newWaitLimit(wait time.Duration) *waitLimit {
	if wait == 0 {
		return &waitLimit{until: never}
	}
	return &waitLimit{until: now() + shorter(longer(wait, 0), never/2), tries: wait < 0}
}

func (l *waitLimit) left() time.Duration { return longer(l.until-now(), 0) }

// missed counts a request without a decision, and returns an error if the wait
// ends with it. However small the limit is, each relay gets an attempt. One more
// makes up for an idle connection that has died.
func (l *waitLimit) missed(c *Client, why string) error {
	if l.undecided++; l.left() > 0 || l.undecided <= len(c.options.Relays) {
		return nil
	}
	return &Error{Status: "UNAVAILABLE", Message: why}
}

// retry is route.retry within the limit.
func (l *waitLimit) retry(ctx context.Context, r *route, err error) error {
	if final := r.retry(ctx, err); final != nil {
		return final
	}
	return l.missed(r.client, asError(err).Message)
}

const backoffFirst, backoffMax = 250 * time.Millisecond, 30 * time.Second

// A backoff spaces the repeats of an app's work that fails.
type backoff struct {
	failures int
	pause    time.Duration
}

// failed returns the pause after a failure. Work that has run for long begins a new count.
func (b *backoff) failed(ran time.Duration) time.Duration {
	if ran > 2*backoffMax {
		*b = backoff{}
	}
	b.failures++
	b.pause = shorter(longer(2*b.pause, backoffFirst), backoffMax)
	return jittered(b.pause)
}

// jittered returns between half of the pause and all of it.
func jittered(pause time.Duration) time.Duration {
	return pause/2 + time.Duration(time.Now().UnixNano())%(pause/2)
}
