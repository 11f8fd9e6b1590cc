package baton

import (
	"context"
	"errors"
	"sync"
)

// Lock waits for a distributed lock, calls work, and releases the lock, even
// after a panic. It returns the error from work. If Wait runs out, the error
// matches ErrHeld or ErrUnavailable.
//
// If the lock was lost during the work, the error matches ErrTermEnded, even if
// work returned nil. A hand-off that waited for the work doesn't count as a loss.
// If the cluster rejects the final state, Lock only reports a warning.
//
// Locks aren't reentrant. If ctx derives from work that still holds this lock,
// Lock fails with the status INVALID instead of deadlocking.
func (c *Client) Lock(ctx context.Context, name string, o LeadOptions, work Work) error {
	if err := c.checkReentry(ctx, name, o); err != nil {
		return err
	}
	defer c.watchWait(name, o)()
	l, err := c.win(ctx, ctx, name, o)
	if err != nil {
		return err
	}
	err = l.hold(work, o.MaxRun)
	l.warnOfRefusedState()
	return withLoss(err, l.loss())
}

// TryLock is like Lock, but returns ErrHeld instead of waiting for another
// holder.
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

// Lock is a held lock, returned by Acquire. It is safe for concurrent use.
type Lock struct {
	*Term
	contender    *contender
	stopLimit    func()
	removeHolder func()
	releasing    sync.Once
	err          error
}

// Acquire takes the same lock as Client.Lock, but lets you release it yourself.
// ctx limits only the wait. The lock is held until you call Release, the lock is
// lost, or MaxRun is exceeded. With a negative Wait, Acquire doesn't wait for
// another holder.
func (c *Client) Acquire(ctx context.Context, name string, o LeadOptions) (*Lock, error) {
	if err := c.checkReentry(ctx, name, o); err != nil {
		return nil, err
	}
	defer c.watchWait(name, o)()
	l, err := c.win(ctx, valuesOnly{context.Background(), ctx}, name, o)
	if err != nil {
		return nil, err
	}
	l.term.isWorking.Store(true)
	removeHolder := noteHolder(l.term)
	stopLimit := l.term.limit(o.MaxRun, func() {
		removeHolder()
		go c.warn("max_run", name, l.term.overrun())
		l.release()
	})
	return &Lock{Term: l.term, contender: l, stopLimit: stopLimit, removeHolder: removeHolder}, nil
}

// Context returns the context for your work under this lock. It is cancelled when
// the work must stop, and carries the values of the context passed to Acquire.
func (l *Lock) Context() context.Context { return termContext{l.ctx, l.Term} }

// Release releases the lock. The error matches ErrTermEnded if the lock was lost
// earlier. Further calls return the same result, so it is safe to also defer
// Release.
func (l *Lock) Release() error {
	l.releasing.Do(func() {
		l.stopLimit()
		l.removeHolder()
		l.err = l.overrun()
		l.finished.Store(l.ended() == nil)
		if l.contender.release(); l.err == nil {
			l.err = l.contender.loss()
		}
		l.contender.warnOfRefusedState()
	})
	return l.err
}
