package baton

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// LeadOptions describe a candidate. The zero value suits most workers.
type LeadOptions struct {
	// TTL is the longest pause that a term survives: 1 to 240 s. A dead holder
	// is replaced after up to 1.4 times as long. Default: 8 s.
	TTL time.Duration
	// Device names the worker. Default: the host's name and the process id.
	// Equal waiters lead in order, but a named device's own waiters come first.
	Device string
	// Priority, from -100 to 100, and Features count towards its score.
	Priority int
	Features []string
	// Role contends for that role instead of the group's baton, also with pages.
	Role string
	// Slots lets this many workers lead at once, each in a slot of Pool.
	Slots int
	Pool  string
	// Wait limits the wait for the baton, but not the work. Zero sets no limit,
	// and a negative one is like TryLead.
	Wait time.Duration
	// StopTimeout is how long a hand-off waits for the work to return: up to a
	// day. Default: 5 min.
	StopTimeout time.Duration
	// MaxRun limits the time under the lock. At the limit, the term ends, the lock
	// passes on, and the call returns an error that matches ErrExpired, even if
	// the work still runs. So the work gets its own goroutine. Default: no limit.
	MaxRun time.Duration

	inRoom bool // the group is a room
}

func (o LeadOptions) check() error {
	if o.MaxRun < 0 {
		return fmt.Errorf("baton: expected a positive MaxRun, not %v", o.MaxRun)
	}
	return checkTimes(o.TTL, o.StopTimeout)
}

// Lead waits until this worker leads the group, and calls work for one term.
// The context of work ends before another worker can lead, or with ctx. When
// work returns, the successor leads at once, and gets the term's state.
//
// Lead returns the error of work. If that is only the end of its context, Lead
// returns the reason instead, which matches ErrTermEnded unless ctx has ended.
// At the end of Wait, the error matches ErrHeld or ErrUnavailable.
//
// For a critical section, use Lock, which fails if the work outlives its term.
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

// TryLead is Lead that returns ErrHeld instead of waiting for another holder.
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
