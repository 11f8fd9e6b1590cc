package baton

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

const (
	// The key that shows a failure outlasts the longest pause between two retries.
	failureShown = 3 * backoffMax
	// More than can queue up: a cancelled request, the next request, and their reports.
	workerTasksMax = 16
)

// A worker drives the machine of one session with partitions. The caller's
// goroutine sends the requests, and each partition's work has its own goroutine.
type worker struct {
	*session
	ctx     context.Context // ends when the worker begins to leave
	work    Work
	fail    func(error)
	retries bool
	tasks   chan func() // for the caller's goroutine; closed at the end
	alarm   alarm
	refusal error      // the last one
	showing sync.Mutex // so that thousands of failures need one connection

	mu        sync.Mutex // guards the rest
	machine   *machine.Partitions
	isStopped bool
	cancel    context.CancelFunc // abandons the pending request
	running   map[int]*part
}

// A part is a partition between the machine's Begin and its Returned.
type part struct {
	term *Term // each retry of the work gets a new term
	end  *machine.End
}

func (w *worker) run(o machine.PartitionsOptions) {
	w.machine, w.running = machine.NewPartitions(o), map[int]*part{}
	w.tasks = make(chan func(), workerTasksMax)
	w.alarm.ring = func() { w.dispatch(machine.Tick{}) }
	w.dispatch(machine.Start{})
	watching, done := context.WithCancel(w.ctx)
	defer done()
	go func() {
		<-watching.Done()
		w.dispatch(machine.Tick{})
	}()
	for task := range w.tasks {
		task()
	}
}

// lock takes the mutex. It tells the machine about the end of the context before
// any other event, so that no work begins afterwards.
func (w *worker) lock() {
	if w.mu.Lock(); w.ctx.Err() != nil && !w.isStopped {
		w.isStopped = true
		w.step(machine.Stop{})
	}
}

func (w *worker) dispatch(event machine.Event) {
	w.lock()
	defer w.mu.Unlock()
	w.step(event)
}

// step needs the mutex, and never blocks.
func (w *worker) step(event machine.Event) {
	for _, action := range w.machine.Step(now(), event) {
		switch a := action.(type) {
		case machine.Send:
			ctx, cancel := context.WithCancel(context.Background())
			until := w.machine.Until
			w.cancel, a.Request.Session = cancel, w.machine.Session
			w.tasks <- func() { w.send(ctx, a.Request, until) }
		case machine.Cancel:
			w.cancel()
		case machine.Begin:
			a.Session = w.machine.Session
			w.running[a.Partition] = &part{term: w.newTerm(w.ctx, a)}
			go w.serve(w.running[a.Partition])
		case machine.Extend:
			for _, p := range w.running {
				p.term.extend(a.Until)
			}
		case machine.End:
			if p := w.running[a.Partition]; p != nil {
				p.end = &a
				p.term.obey(a)
			}
		case machine.Close:
			for i := range a.Requests {
				a.Requests[i].Session = w.machine.Session
			}
			w.tasks <- func() {
				_ = w.closeAll(a.Requests)
				w.dispatch(machine.Closed{})
			}
		case machine.Late:
			w.tasks <- func() { w.reportLate(a) }
		case machine.Report:
			w.tasks <- func() { w.client.report(w.refusal) }
		case machine.Unsaved:
			err := fmt.Errorf("baton: the states of %d partitions of %q weren't handed over: %w", a.Count, w.group, ErrUnavailable)
			w.tasks <- func() { w.client.report(err) }
		case machine.Done:
			if a.Outcome == machine.Refused {
				w.tasks <- func() { w.fail(w.refusal) }
			}
			close(w.tasks)
		}
	}
	w.client.alarms.set(&w.alarm, w.machine.WakeAt())
}

// send makes one attempt. until is the end of the worker's right.
func (w *worker) send(ctx context.Context, request machine.Request, until time.Duration) {
	var answer sessionAnswer
	var result machine.Event
	sent := now()
	if err := w.exchange(ctx, request, w.attempt(request.Wait, until), &answer); err == nil {
		role := answer.role()
		result = machine.Answered{Sent: sent, Role: &role, Crowded: answer.Crowded}
	} else if ctx.Err() == nil {
		failure := w.judge(ctx, err, request, until)
		if failure != machine.Retry && request.Op == "save" {
			w.refusal = w.stateLost(err)
		} else if failure != machine.Retry {
			w.refusal = shown(err)
		}
		result = machine.Failed{Failure: failure}
	}
	w.lock()
	defer w.mu.Unlock()
	if ctx.Err() == nil {
		w.step(result)
	}
}

func (w *worker) exchange(ctx context.Context, request machine.Request, a attempt, answer *sessionAnswer) error {
	switch body := w.bodyOf(request); request.Op {
	case "open":
		return w.open(a, answer)
	case "yield":
		// Decoding thousands of partitions in each answer would make the next yields late.
		return w.post(ctx, sessionsPath, body, a, nil)
	case "save":
		a.expects = "{"
		err := w.post(ctx, sessionsPath, body, a, &struct{}{})
		if request.Finished && asError(err).hasCode(400) { // from a relay before 0.6.0
			delete(body, "finished")
			err = w.post(ctx, sessionsPath, body, a, &struct{}{})
		}
		return err
	default:
		return w.post(ctx, sessionsPath, body, a, answer)
	}
}

// judge says what an error means for the machine, and prepares a retry.
func (w *worker) judge(ctx context.Context, err error, request machine.Request, until time.Duration) machine.Outcome {
	switch e, op := asError(err), request.Op; {
	case e.hasCode(410):
		return machine.Gone
	case e.hasCode(409) && (op == "open" || op == "save"):
		return machine.Conflict
	case op == "yield" && request.State != nil && !e.passes() && e.Code != 401:
		return machine.Refused
	case op != "save" && now() < until:
		// The right outlasts any error, and another relay may renew it.
		w.moveOn(ctx, err)
	case w.retry(ctx, err) != nil && ctx.Err() == nil:
		return machine.Refused
	}
	return machine.Retry
}

func (w *worker) serve(p *part) {
	reason := w.runWithRetries(p)
	w.lock()
	defer w.mu.Unlock()
	delete(w.running, p.term.Partition)
	w.step(machine.Returned{Partition: p.term.Partition, Expired: reason == ErrExpired, Result: p.term.takeResult()})
}

// runWithRetries returns why the term has ended, or nil if the work ended first.
func (w *worker) runWithRetries(p *part) error {
	work := func(ctx context.Context, term *Term) error {
		return survive(func() error { return w.work(ctx, term) })
	}
	for pauses := (backoff{}); ; {
		began := now()
		reason, err := p.term.run(work, 0)
		switch {
		case err == nil || errors.Is(err, reason):
			return reason
		case reason != nil:
			w.client.report(err)
			return reason
		case !w.retries:
			w.fail(err)
			return nil
		}
		retryAt := now() + pauses.failed(now()-began)
		w.replaceTerm(p)
		w.showFailure(p.term, err, pauses.failures)
		if sleep(p.term.ctx, retryAt-now()); p.term.ended() != nil {
			return p.term.ended()
		}
	}
}

// replaceTerm continues a term that failed work has closed, with the same epoch and state.
func (w *worker) replaceTerm(p *part) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := p.term
	p.term = w.newTerm(w.ctx, machine.Begin{
		Session: t.handle, Partition: t.Partition, Epoch: t.Epoch,
		State: t.State(), HadState: t.hadState.Load(), Until: t.rightUntil(),
	})
	if p.end != nil {
		p.term.obey(*p.end)
	}
}

// showFailure tells the app and its operators. One attempt at the key is enough,
// because the next failure writes it again.
func (w *worker) showFailure(t *Term, failure error, failures int) {
	w.client.report(fmt.Errorf("baton: partition %d of %q will be retried: %w", t.Partition, w.group, failure))
	body := t.scope().fields().with(fields{
		"op": "set", "key": fmt.Sprint("failing/partition-", t.Partition), "epoch": t.Epoch,
		"value": fields{"error": errorText(failure), "failures": failures}, "ttl_ms": failureShown.Milliseconds(),
	})
	ctx, cancel := context.WithTimeout(w.ctx, patience) // a move waits for this
	defer cancel()
	w.showing.Lock()
	defer w.showing.Unlock()
	_ = w.fork().post(ctx, statePath, body, attempt{least: patience, deadline: never}, nil)
}
