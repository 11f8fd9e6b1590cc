package baton

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Lock waits for a distributed lock, calls work, and releases the lock, even
// after a panic. It contends with Lead, and differs from it in these ways:
//
//   - If the lock was lost during the work, the error matches ErrTermEnded even
//     though work returned nil. A hand-off that waited for the work is no loss.
//   - If ctx comes from work that still holds this lock, Lock fails with the
//     status INVALID instead of waiting for itself.
//   - A state that the cluster refuses causes a warning, because the work is done.
func (c *Client) Lock(ctx context.Context, name string, o LeadOptions, work Work) error {
	if err := c.checkReentry(ctx, name, o); err != nil {
		return err
	}
	l, err := c.win(ctx, ctx, name, o)
	if err != nil {
		return err
	}
	err = l.hold(work, o.MaxRun)
	l.warnOfRefusedState()
	return withLoss(err, l.loss())
}

// TryLock is Lock that returns ErrHeld instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, name string, o LeadOptions, work Work) error {
	if o.Wait > 0 {
		return errors.New("baton: TryLock takes no Wait")
	}
	o.Wait = -1
	return c.Lock(ctx, name, o, work)
}

func withLoss(err, loss error) error {
	switch {
	case loss == nil || errors.Is(err, loss):
		return err
	case err == nil || err == ErrHandoff:
		return loss
	}
	return alsoError{err, loss}
}

// Lock is a lock that Acquire has taken. It is safe for concurrent use.
type Lock struct {
	*Term
	contender *contender
	stopLimit func()
	releasing sync.Once
	err       error
}

// Acquire is Client.Lock for code that releases the lock itself. ctx limits only
// the wait: the lock lasts until Release, its loss or MaxRun. With a negative
// Wait, Acquire only tries.
func (c *Client) Acquire(ctx context.Context, name string, o LeadOptions) (*Lock, error) {
	if err := c.checkReentry(ctx, name, o); err != nil {
		return nil, err
	}
	l, err := c.win(ctx, valuesOnly{context.Background(), ctx}, name, o)
	if err != nil {
		return nil, err
	}
	l.term.isWorking.Store(true)
	stopLimit := l.term.limit(o.MaxRun, func() {
		go c.warn("max_run", name, l.term.overrun())
		l.release()
	})
	return &Lock{Term: l.term, contender: l, stopLimit: stopLimit}, nil
}

// Context returns the context for the work under this lock. It ends before another
// worker can take the lock, and has the values of the context of Acquire.
func (l *Lock) Context() context.Context { return termContext{l.ctx, l.Term} }

// Release passes the lock on. Its error matches ErrTermEnded if the lock was lost
// earlier. Further calls return the same error, so you can also defer one.
func (l *Lock) Release() error {
	l.releasing.Do(func() {
		l.stopLimit()
		l.err = l.overrun()
		l.finished.Store(l.ended() == nil)
		if l.contender.release(); l.err == nil {
			l.err = l.contender.loss()
		}
		l.contender.warnOfRefusedState()
	})
	return l.err
}

// A lockName identifies a baton or a pool. As a context's key, it finds the
// innermost term of that lock.
type lockName struct {
	account               any // stands for the cluster and the namespace
	group, pool, roleName string
	inRoom, hasSlots      bool
}

func (c *Client) lockName(group string, o LeadOptions) lockName {
	return lockName{c.account, group, o.Pool, o.Role, o.inRoom, o.Slots > 0}
}

// checkReentry returns an error if a call could only wait for its own callers.
func (c *Client) checkReentry(ctx context.Context, group string, o LeadOptions) error {
	name, held := c.lockName(group, o), 0
	for term, ok := ctx.Value(name).(*Term); ok; term, ok = term.ctx.Value(name).(*Term) {
		if term.isWorking.Load() {
			held++
		}
	}
	if held == 0 || held < o.Slots {
		return nil
	}
	return &Error{Status: "INVALID", Message: fmt.Sprintf("this context already holds the lock %q, so a nested call would wait for itself", group)}
}

// warnOfReentry is for Lead and Once, which wait anyway. safe names their safe form.
func (c *Client) warnOfReentry(ctx context.Context, group string, o LeadOptions, safe string) {
	if err := c.checkReentry(ctx, group, o); err != nil && o.Wait >= 0 {
		c.warn("nested", group, fmt.Errorf("%w; %s fails instead", err, safe))
	}
}
