package baton

import (
	"context"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// deadlineAfter returns the reading of now() at which a limit ends. Zero is no limit.
func deadlineAfter(limit time.Duration) time.Duration {
	if limit == 0 {
		return never
	}
	return now() + shorter(longer(limit, 0), never/2)
}

// waitError returns the error of a call that has ended before its work. failure
// is the error of its last request, if any.
func waitError(ctx context.Context, outcome machine.Outcome, failure error) error {
	switch {
	case outcome == machine.Cancelled:
		return ctx.Err()
	case outcome == machine.Held:
		return ErrHeld
	case outcome == machine.Refused, asError(failure).retryAfter > 0:
		return shown(failure)
	case failure != nil:
		return &Error{Status: "UNAVAILABLE", Message: asError(failure).Message}
	}
	return &Error{Status: "UNAVAILABLE", Message: "no relay has given a right in time"}
}

// A gate limits concurrent requests. Without it, thousands of locks that begin or
// end together would each open a connection, and the relay would refuse most.
type gate chan struct{}

func newGate() gate { return make(gate, 64) }

// enter waits for a place. At the deadline or the end of ctx, the caller goes on
// without a place, so that silent relays can't hold it beyond its own limit.
func (g gate) enter(ctx context.Context, deadline time.Duration) (leave func()) {
	select {
	case g <- struct{}{}:
		return func() { <-g }
	default:
	}
	timer := time.NewTimer(deadline - now())
	defer timer.Stop()
	select {
	case g <- struct{}{}:
		return func() { <-g }
	case <-timer.C:
	case <-ctx.Done():
	}
	return func() {}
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
