package baton

import (
	"context"
	"errors"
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
	defer c.watchWait(name, o)()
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
	contender    *contender
	stopLimit    func()
	removeHolder func()
	releasing    sync.Once
	err          error
}

// Acquire is Client.Lock for code that releases the lock itself. ctx limits only
// the wait: the lock lasts until Release, its loss or MaxRun. With a negative
// Wait, Acquire only tries.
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

// Context returns the context for the work under this lock. It ends before another
// worker can take the lock, and has the values of the context of Acquire.
func (l *Lock) Context() context.Context { return termContext{l.ctx, l.Term} }

// Release passes the lock on. Its error matches ErrTermEnded if the lock was lost
// earlier. Further calls return the same error, so you can also defer one.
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
