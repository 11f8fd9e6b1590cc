package baton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ErrTermEnded matches each of the reasons below, by errors.Is.
var ErrTermEnded = errors.New("baton: the term has ended")

// The reasons for which a term ends.
var (
	ErrHandoff = fmt.Errorf("%w: a successor waits", ErrTermEnded)
	ErrLost    = fmt.Errorf("%w: the baton was taken away", ErrTermEnded)
	ErrExpired = fmt.Errorf("%w: the right ran out before a renewal", ErrTermEnded)
	ErrClosed  = fmt.Errorf("%w: the work has returned", ErrTermEnded)
)

// Timers stand still while the machine sleeps, so a term reads the clock this often.
const lookEvery = 250 * time.Millisecond

// Term is one time as the leader. It is safe for concurrent use.
type Term struct {
	// Epoch rises with each leader. Let your storage refuse lower ones.
	Epoch uint64
	// Slot counts from 0, and is 0 without LeadOptions.Slots.
	Slot int
	// Partition counts from 0, and is 0 outside of LeadPartitions.
	Partition int

	ctx    context.Context
	cancel context.CancelFunc
	until  atomic.Int64 // by now()
	state  atomic.Pointer[Payload]
	ending sync.Once
	reason error
}

// Work runs for one term. Its context ends before another worker can lead.
type Work = func(context.Context, *Term) error

// newTerm returns a term without a right.
func newTerm(ctx context.Context, grant *role, state Payload) *Term {
	t := &Term{Epoch: grant.Epoch, Slot: grant.Slot, Partition: grant.Partition}
	t.ctx, t.cancel = context.WithCancel(ctx)
	t.state.Store(&state)
	return t
}

// Check returns nil while the term lasts, and then the reason of its end.
func (t *Term) Check() error {
	if t.left() > 0 && t.ctx.Err() == nil {
		return nil
	}
	return t.end(ErrExpired)
}

// Right returns for how long no other worker can lead, or 0 after the end.
func (t *Term) Right() time.Duration {
	if left := t.left(); t.Check() == nil {
		return left
	}
	return 0
}

// State returns what the successor will get. At first that is what the
// predecessor left, or nil.
func (t *Term) State() Payload { return *t.state.Load() }

// SetState replaces it by bytes, by another value as JSON, or by nothing for
// nil. Baton gets it when the work returns, so a crash loses it.
func (t *Term) SetState(value any) (err error) {
	var state Payload
	switch raw := value.(type) {
	case nil:
	case []byte:
		state = append(state, raw...)
	case Payload:
		state = append(state, raw...)
	default:
		if state, err = json.Marshal(value); err != nil {
			return err
		}
	}
	t.state.Store(&state)
	return nil
}

func (t *Term) left() time.Duration { return time.Duration(t.until.Load()) - now() }

// extend has one caller at a time. An earlier right holds even if a later answer gives less.
func (t *Term) extend(until time.Duration) {
	if int64(until) > t.until.Load() {
		t.until.Store(int64(until))
	}
}

// end returns the first reason, which may be the end of the caller's context.
func (t *Term) end(reason error) error {
	t.ending.Do(func() {
		if t.reason = t.ctx.Err(); t.reason == nil {
			t.reason = reason
		}
		t.cancel()
	})
	return t.reason
}

// run ends the work's context in time, whatever the renewals wait for. The
// reason is nil if the work returned while its term lasted.
func (t *Term) run(work Work) (reason, err error) {
	go func() {
		for t.Check() == nil {
			sleep(t.ctx, shorter(t.left(), lookEvery))
		}
	}()
	defer t.end(ErrClosed)
	err = work(termContext{t.ctx, t}, t)
	if reason = t.Check(); reason != nil && errors.Is(err, context.Canceled) {
		err = reason
	}
	return reason, err
}

// termContext reads the clock, because the work may resume before a timer.
type termContext struct {
	context.Context
	term *Term
}

func (c termContext) Done() <-chan struct{} {
	_ = c.term.Check()
	return c.Context.Done()
}

func (c termContext) Err() error {
	_ = c.term.Check()
	return c.Context.Err()
}
