package baton

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// LeadOptions configure a lock or an election candidate. The zero value suits
// most workers.
type LeadOptions struct {
	// TTL is the longest pause that this process can survive without losing its
	// lease, from 1 to 240 s. Failover after a crash takes up to 1.4 times as
	// long. Default: 8 s.
	TTL time.Duration
	// Device is this worker's name. Default: the host name and process ID.
	// Waiters that pass the same Device are served consecutively, ahead of other
	// waiters.
	Device string
	// Priority, from -100 to 100, and Features contribute to the score by which
	// Baton ranks candidates.
	Priority int
	Features []string
	// Role competes with the browser tabs that call lead(role).
	Role string
	// Slots allows up to this many holders at once, like a semaphore. Each holder
	// gets a slot in the pool named by Pool.
	Slots int
	Pool  string
	// Wait is how long to wait for the lock or for leadership. It never
	// interrupts the work. Zero means no limit. With a negative value, the call
	// doesn't wait for another holder.
	Wait time.Duration
	// StopTimeout is how long a hand-off waits for the work to return after
	// cancelling its context. At most one day. Default: 5 min.
	StopTimeout time.Duration
	// MaxRun is the maximum run time. After this time, the lock passes on and the
	// call returns an error that matches ErrExpired, even if the work hangs. To
	// allow this, the work runs in its own goroutine. Default: no limit.
	MaxRun time.Duration

	inRoom bool // the group is a room
}

func (o LeadOptions) check() error {
	if o.MaxRun < 0 {
		return fmt.Errorf("baton: expected a positive MaxRun, not %v", o.MaxRun)
	}
	return checkTimes(o.TTL, o.StopTimeout)
}

// Lead waits to become the leader, and calls work for one term. The work's
// context is cancelled when the term or ctx ends. When work returns, the next
// leader starts immediately and receives the term's state.
//
// Lead returns the error from work. If that is the error of the work's context,
// Lead returns the reason instead, which matches ErrTermEnded unless ctx has
// ended. If Wait runs out, the error matches ErrHeld or ErrUnavailable.
//
// This is a lower-level call. Prefer an Elector, or Lock, which fails if the lock
// was lost during the work.
func (c *Client) Lead(ctx context.Context, group string, o LeadOptions, work Work) error {
	c.warnOfReentry(ctx, group, o, "Lock")
	l, err := c.win(ctx, ctx, group, o)
	if err != nil {
		return err
	}
	if err = l.hold(work, o.MaxRun); err == nil {
		err = l.stateRefusal
	}
	if l.loss() != nil && !l.term.mayHaveNoticed.Load() {
		l.warnOutlived()
	}
	return err
}

// TryLead is like Lead, but returns ErrHeld instead of waiting for another
// leader.
func (c *Client) TryLead(ctx context.Context, group string, o LeadOptions, work Work) error {
	if o.Wait > 0 {
		return errors.New("baton: TryLead takes no Wait")
	}
	o.Wait = -1
	return c.Lead(ctx, group, o, work)
}

// win returns a contender whose term has begun. ctx ends the wait, and parent
// ends the term.
func (c *Client) win(ctx, parent context.Context, group string, o LeadOptions) (*contender, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	l := c.contend(parent, group, o, deadlineAfter(o.Wait))
	if !l.await(ctx, nil) {
		return nil, waitError(ctx, l.outcome, l.failure)
	}
	if ctx.Err() != nil {
		l.release()
		return nil, ctx.Err()
	}
	return l, nil
}

// hold calls the work, and releases the baton even after a panic or Goexit.
func (l *contender) hold(work Work, maxRun time.Duration) error {
	defer l.release()
	defer noteHolder(l.term)()
	_, err := l.term.run(work, maxRun)
	return err
}
