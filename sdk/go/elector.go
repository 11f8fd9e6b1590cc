package baton

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ElectorOptions describe an Elector. Its callbacks run one at a time.
type ElectorOptions struct {
	// LeadOptions must have no Wait or MaxRun.
	LeadOptions
	// Value is published at the start of each term, as by Term.Publish. If that
	// fails, the elector leads anyway, reports the error and keeps trying.
	Value any
	// OnElected may work until its context ends. If it returns nil sooner, the
	// term goes on. An error ends the term, and goes to Options.OnError.
	OnElected Work
	// OnLost is called when the term has ended and OnElected has returned. The
	// hand-over waits for it.
	OnLost func(reason error)
}

// An Elector contends for a group's baton in the background, term after term.
// It is safe for concurrent use.
type Elector struct {
	client  *Client
	group   string
	options ElectorOptions
	term    atomic.Pointer[Term]

	mu      sync.Mutex // guards the next two, which are nil unless it runs
	cancel  context.CancelFunc
	stopped chan struct{}
}

// Elector returns an elector that hasn't started.
func (c *Client) Elector(group string, o ElectorOptions) *Elector {
	return &Elector{client: c, group: group, options: o}
}

// Start returns at once. The elector contends until ctx ends or Stop is called.
// It reports each error to Options.OnError, and retries after up to 30 s.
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

// Stop ends the term or the wait, and returns when the baton is handed over. Call
// it before the process exits. It waits for the callbacks, so those must cancel
// the context of Start instead.
func (e *Elector) Stop() {
	e.mu.Lock()
	cancel, stopped := e.cancel, e.stopped
	e.mu.Unlock()
	if stopped != nil {
		cancel()
		<-stopped
	}
}

// Term returns the term that lasts now, or nil. It reads the clock.
func (e *Elector) Term() *Term {
	if term := e.term.Load(); term != nil && term.Check() == nil {
		return term
	}
	return nil
}

// IsLeader reports whether a term lasts now.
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
