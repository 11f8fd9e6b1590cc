package baton

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ElectorOptions configure an Elector. The callbacks never run concurrently.
type ElectorOptions struct {
	// LeadOptions must not set Wait or MaxRun.
	LeadOptions
	// Value is JSON to publish while this process leads, such as its URL. If
	// publishing fails, the elector still leads, reports the error and retries.
	Value any
	// OnElected is called when this process becomes the leader. It can return nil
	// immediately, or keep working until its context ends. If it returns an
	// error, the elector gives up leadership and passes the error to
	// Options.OnError.
	OnElected Work
	// OnLost is called when leadership has ended and OnElected has returned. A
	// hand-off waits for it.
	OnLost func(reason error)
}

// An Elector takes part in a leader election in the background, and rejoins it
// after losing leadership. It is safe for concurrent use.
type Elector struct {
	client  *Client
	group   string
	options ElectorOptions
	term    atomic.Pointer[Term]

	mu      sync.Mutex // guards the next two, which are nil unless it runs
	cancel  context.CancelFunc
	stopped chan struct{}
}

// Elector creates an elector. Call its Start method to join the election.
func (c *Client) Elector(group string, o ElectorOptions) *Elector {
	return &Elector{client: c, group: group, options: o}
}

// Start joins the election and returns immediately. The elector runs until ctx
// ends or you call Stop. It reports errors to Options.OnError, and retries with a
// backoff of up to 30 s.
func (e *Elector) Start(ctx context.Context) error {
	if e.options.Wait != 0 || e.options.MaxRun != 0 {
		return errors.New("baton: an elector takes no Wait or MaxRun")
	}
	if err := e.options.check(); err != nil {
		return err
	}
	value, err := newPayload(e.options.Value)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stopped != nil {
		return errors.New("baton: the elector runs already")
	}
	ctx, e.cancel = context.WithCancel(ctx)
	e.stopped = make(chan struct{})
	go func() {
		e.contend(ctx, value)
		e.mu.Lock()
		defer e.mu.Unlock()
		close(e.stopped)
		e.cancel, e.stopped = nil, nil
	}()
	return nil
}

// Stop leaves the election, and returns when leadership has been handed over.
// Call it before the process exits. Stop waits for the callbacks, so a callback
// must not call it. Cancel the context that you passed to Start instead.
func (e *Elector) Stop() {
	e.mu.Lock()
	cancel, stopped := e.cancel, e.stopped
	e.mu.Unlock()
	if stopped != nil {
		cancel()
		<-stopped
	}
}

// Term returns the current term, or nil if this process isn't the leader. It
// checks the lease against the clock, so it is accurate even after a long pause.
func (e *Elector) Term() *Term {
	if term := e.term.Load(); term != nil && term.Check() == nil {
		return term
	}
	return nil
}

// IsLeader reports whether this process is the leader.
func (e *Elector) IsLeader() bool { return e.Term() != nil }

func (e *Elector) contend(ctx context.Context, value Payload) {
	for pauses := (backoff{}); ctx.Err() == nil; {
		var led time.Duration
		err := e.client.Lead(ctx, e.group, e.options.LeadOptions, func(ctx context.Context, term *Term) error {
			defer func(began time.Duration) { led = now() - began }(now())
			return survive(func() error { return e.serve(ctx, term, value) })
		})
		if err == nil || errors.Is(err, ctx.Err()) {
			pauses = backoff{}
			continue
		}
		e.client.report(fmt.Errorf("baton: the elector of %q: %w", e.group, err))
		sleep(ctx, pauses.failed(led))
	}
}

// publish waits only for the first attempt. The retries keep its sequence number,
// so they can't replace a value that the work has published meanwhile.
func (e *Elector) publish(ctx context.Context, term *Term, value Payload) {
	r, body := term.session.fork(), term.publishRequest(value)
	err := r.post(ctx, sessionsPath, body, attempt{least: patience, deadline: never, expects: "{"}, nil)
	go func() {
		for pauses := (backoff{}); err != nil && ctx.Err() == nil; err = term.call(ctx, body) {
			e.client.warn("publish", e.group, fmt.Errorf("baton: the elector of %q leads, but can't publish its value yet: %w", e.group, shown(err)))
			sleep(ctx, pauses.failed(0))
		}
	}()
}

// serve lasts for one term. The end of that term is no error.
func (e *Elector) serve(ctx context.Context, term *Term, value Payload) (err error) {
	if value != nil {
		e.publish(ctx, term, value)
	}
	if term.Check() != nil {
		return nil
	}
	e.term.Store(term)
	if e.options.OnElected != nil {
		err = term.explain(survive(func() error { return e.options.OnElected(ctx, term) }))
	}
	if err == nil {
		<-ctx.Done()
	} else {
		term.noteFailure()
	}
	reason := term.end(ErrClosed)
	if e.options.OnLost != nil {
		e.options.OnLost(reason)
	}
	if errors.Is(err, reason) {
		return nil
	}
	return err
}
