package baton

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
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
	mu     sync.Mutex
	until  time.Duration // by now()
	reason error
	state  Payload
}

// Check returns nil while the term lasts, and then the reason of its end.
func (t *Term) Check() error {
	if t.left() <= 0 {
		t.end(ErrExpired)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reason != nil {
		return t.reason
	}
	return t.ctx.Err()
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
func (t *Term) State() Payload {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state
}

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
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = state
	return nil
}

func (t *Term) left() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.until - now()
}

// An earlier right holds even if a later answer gives less.
func (t *Term) extend(until time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if until > t.until {
		t.until = until
	}
}

func (t *Term) end(reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.reason = reason
		t.cancel()
	}
}

// begin returns the work's context, and ends it in time, whatever the renewals wait for.
func (t *Term) begin(ctx context.Context) context.Context {
	t.ctx, t.cancel = context.WithCancel(ctx)
	go func() {
		for t.Check() == nil {
			sleep(t.ctx, shorter(t.left(), lookEvery))
		}
	}()
	return termContext{t.ctx, t}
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
