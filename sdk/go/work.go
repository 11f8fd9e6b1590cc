package baton

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"
)

// Work is your function, which is called once per term. Its context is cancelled
// when the work must stop.
type Work = func(context.Context, *Term) error

// errNoReturn stands for the error of work that has left by another way.
var errNoReturn = errors.New("the work has panicked or called Goexit")

// overrunError ends a term at its MaxRun.
type overrunError struct {
	name   string
	maxRun time.Duration
	at     time.Duration // by now()
}

func (e *overrunError) Error() string {
	return fmt.Sprintf("baton: the work of %q exceeded its maximum run time of %v", e.name, e.maxRun)
}

func (e *overrunError) Unwrap() error { return ErrExpired }

// limit ends the term after maxRun, unless that is 0, and then calls overran.
func (t *Term) limit(maxRun time.Duration, overran func()) (stop func()) {
	if maxRun == 0 {
		return func() {}
	}
	limit := &overrunError{t.session.group, maxRun, deadlineAfter(maxRun)}
	t.runLimit.Store(limit)
	a := &alarm{ring: func() {
		_ = t.ended()
		overran()
	}}
	t.session.client.alarms.set(a, limit.at)
	return func() { t.session.client.alarms.set(a, never) }
}

// overrun returns an error once the term's MaxRun is over.
func (t *Term) overrun() error {
	if limit := t.runLimit.Load(); limit != nil && now() >= limit.at {
		return limit
	}
	return nil
}

// run calls the work, and then ends the term. The reason is nil if the work
// returned while its term lasted. A panic or Goexit passes through.
func (t *Term) run(work Work, maxRun time.Duration) (reason, err error) {
	t.isWorking.Store(true)
	defer t.isWorking.Store(false)
	defer t.end(ErrClosed)
	hasSucceeded := false
	defer func() {
		if !hasSucceeded {
			t.noteFailure()
		}
	}()
	if maxRun == 0 {
		err = work(termContext{t.ctx, t}, t)
	} else {
		err = t.runLimited(work, maxRun)
	}
	reason, hasSucceeded = t.ended(), err == nil
	t.finished.Store(reason == nil && err == nil)
	return reason, t.explain(err)
}

// runLimited returns at the limit even if the work hangs. So the work needs a
// goroutine of its own, whose panic or Goexit is repeated in the caller's.
func (t *Term) runLimited(work Work, maxRun time.Duration) error {
	result := make(chan error, 2) // from the work and from the limit
	defer t.limit(maxRun, func() { result <- t.overrun() })()
	go func() {
		err := errNoReturn
		defer func() {
			if panicked := recover(); panicked != nil {
				err = &workPanic{panicked}
				// The caller's panic can't show this stack, and the caller may have left.
				t.session.client.warn("panic", t.session.group, fmt.Errorf("baton: the work of %q has panicked: %v\n%s", t.session.group, panicked, debug.Stack()))
			}
			result <- err
		}()
		err = work(termContext{t.ctx, t}, t)
	}()
	err := <-result
	if p, ok := err.(*workPanic); ok {
		panic(p.value)
	} else if err == errNoReturn {
		runtime.Goexit()
	}
	if overrun := t.overrun(); overrun != nil {
		return overrun
	}
	return err
}

type workPanic struct{ value any }

func (p *workPanic) Error() string { return fmt.Sprint(p.value) }

// survive returns errNoReturn if f calls Goexit, as t.Fatal does. That would
// otherwise end one of the library's own goroutines. A panic ends the process.
func survive(f func() error) error {
	result := make(chan error)
	go func() {
		err := errNoReturn
		defer func() {
			if panicked := recover(); panicked != nil {
				panic(panicked) // without a result, so that main can't exit first
			}
			result <- err
		}()
		err = f()
	}()
	return <-result
}

// explain replaces the error of the term's context by the reason of its end.
func (t *Term) explain(err error) error {
	if reason := t.ended(); reason != nil && errors.Is(err, context.Canceled) {
		return reason
	}
	return err
}

// termContext reads the clock, because the work may resume before a timer.
type termContext struct {
	context.Context
	term *Term
}

func (c termContext) Done() <-chan struct{} {
	c.term.mayHaveNoticed.Store(true) // the channel tells of a later end, too
	_ = c.term.ended()
	return c.Context.Done()
}

func (c termContext) Err() error {
	if c.term.Check() == nil {
		return nil
	}
	return c.Context.Err()
}

func (c termContext) Value(key any) any {
	if name, ok := key.(lockName); ok && name == c.term.session.lockName {
		return c.term
	}
	return c.Context.Value(key)
}
