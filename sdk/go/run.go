package baton

import (
	"context"
	"errors"
	"fmt"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// A runner drives the machine of one call of Once or RunOnce, in the caller's goroutine.
type runner struct {
	*route
	ctx     context.Context
	job     string
	options OnceOptions
	isSafe  bool
	work    func(context.Context, *Run) error
	at      time.Time // read once, so that a long wait can't change the key
	machine *machine.Run

	lock          *contender
	term          *Term // while it has the lock
	hasOlderRelay bool
	attempt       int
	unanswered    *Error        // a begin that may have taken effect
	returnedAt    time.Duration // by now()
	failure       error         // of the last request
	workErr       error
	result        OnceResult
}

// drive runs the machine from this event to its end.
func (r *runner) drive(event machine.Event) machine.Outcome {
	for {
		actions := r.machine.Step(now(), event)
		event = nil
		for _, action := range actions {
			switch a := action.(type) {
			case machine.Warn:
				r.warn(a)
			case machine.Report:
				r.client.report(shown(r.failure))
			case machine.Ask:
				event = r.ask()
			case machine.TakeLock:
				event = r.takeLock(a.WaitUntil)
			case machine.Begin:
				event = r.beginRun()
			case machine.Work:
				event = r.perform()
			case machine.Finish:
				event = r.finish(a.How)
			case machine.Unlock:
				event = r.unlock()
			case machine.Done:
				return a.Outcome
			}
		}
		if event == nil {
			event = r.wait()
		}
	}
}

// wait lasts for a backoff, or until the lock has news or a poll is due.
func (r *runner) wait() machine.Event {
	tick := time.NewTimer(r.machine.WakeAt() - now())
	defer tick.Stop()
	switch {
	case r.machine.State() == machine.StatePausing:
		select {
		case <-tick.C:
		case <-r.ctx.Done():
			return machine.Stop{}
		}
	case r.lock.await(r.ctx, tick.C):
		r.term, r.relay = r.lock.term, r.client.relay.Load()
		return machine.Locked{}
	case r.lock.outcome != "":
		r.failure = r.lock.failure
		return machine.Unlocked{Outcome: r.lock.outcome}
	}
	return machine.Tick{}
}

// takeLock returns an event only if it refuses to wait.
func (r *runner) takeLock(waitUntil time.Duration) machine.Event {
	o := r.options.ofLock()
	if !r.isSafe {
		r.client.warnOfReentry(r.ctx, r.job, o, "RunOnce")
	} else if r.failure = r.client.checkReentry(r.ctx, r.job, o); r.failure != nil {
		return machine.Unlocked{Outcome: machine.Refused}
	}
	r.lock = r.client.contend(r.ctx, r.job, o, waitUntil)
	return nil
}

func (r *runner) unlock() machine.Event {
	if r.term == nil {
		r.lock.withdraw()
	} else {
		if r.failure != nil {
			r.term.finished.Store(false) // the key may run again, and then needs its state
		}
		r.lock.release()
	}
	r.term, r.unanswered = nil, nil
	return machine.Unlocked{Outcome: r.lock.outcome}
}

func (r *runner) ask() machine.Event {
	answer := r.postBegin(r.ctx, 0, deadlineOf(r.ctx))
	if r.failure == nil && r.hasOlderRelay && r.options.SkipBusy && answer.Status == "due" {
		answer.Busy = r.askIfBusy()
	}
	result := r.resultOf(r.ctx, answer)
	if r.failure != nil && r.ctx.Err() != nil {
		return machine.Stop{}
	}
	return result
}

// askIfBusy is for relays before 0.6.0, whose answer to begin doesn't say so.
func (r *runner) askIfBusy() bool {
	var answer struct{ Jobs []Job }
	a := attempt{least: patience, deadline: deadlineOf(r.ctx), expects: `"jobs"`}
	r.failure = r.post(r.ctx, jobsPath, fields{"op": "list", "job": r.job}, a, &answer)
	return len(answer.Jobs) > 0 && len(answer.Jobs[0].Runs) > 0 && answer.Jobs[0].Runs[0].Outcome == "running"
}

// beginRun makes one attempt to record the beginning, unless the term is over.
func (r *runner) beginRun() (result machine.Event) {
	if r.term.ended() == nil {
		answer := r.postBegin(context.Background(), r.term.Epoch, r.term.rightUntil())
		result = r.resultOf(r.term.ctx, answer)
		if e := asError(r.failure); e.Status == "UNKNOWN" {
			r.unanswered = e
		} else if r.failure != nil && r.unanswered != nil && !provesNoEffect(e, jobsPath, nil) {
			r.failure = unknownAfter(r.unanswered, r.failure)
		}
	}
	switch {
	case r.ctx.Err() != nil:
		return machine.Stop{}
	case r.term.ended() != nil:
		return machine.Ended{}
	}
	return result
}

// postBegin makes one attempt, and sets r.failure. Without an epoch, it only asks.
func (r *runner) postBegin(ctx context.Context, epoch uint64, deadline time.Duration) machine.JobAnswer {
	var answer struct {
		machine.JobAnswer
		Key     string
		Attempt int
	}
	body := r.options.beginning(r.at).with(fields{"epoch": epoch})
	body["job"] = r.job
	a := attempt{least: patience, deadline: deadline, expects: `"key"`}
	r.failure = r.post(ctx, jobsPath, body, a, &answer)
	if r.hasOlderRelay = body["backoff_ms"] != nil && asError(r.failure).hasCode(400); r.hasOlderRelay {
		delete(body, "backoff_ms")
		r.failure = r.post(ctx, jobsPath, body, a, &answer)
	}
	if r.failure == nil {
		r.result.Key, r.attempt = answer.Key, answer.Attempt
	}
	return answer.JobAnswer
}

// resultOf returns the event for the last request, and prepares its retry.
func (r *runner) resultOf(ctx context.Context, answer machine.JobAnswer) machine.Event {
	failure := machine.Retry
	switch e := asError(r.failure); {
	case r.failure == nil:
		return machine.Answered{JobAnswer: answer}
	case e.Status == "STALE_EPOCH":
		failure = machine.Stale
	case e.hasCode(429) && r.result.Ran:
		r.moveOn(ctx, r.failure) // relays before 0.6.0 don't mark a rate limit as temporary
	case r.retry(ctx, r.failure) != nil:
		failure = machine.Refused
	}
	return machine.Failed{Failure: failure, Holds: r.term != nil && r.lock.holds()}
}

// perform calls the work. After a panic or Goexit, it records the failure and
// releases the lock while the stack unwinds.
func (r *runner) perform() machine.Event {
	run := &Run{Term: r.term, Key: r.result.Key, Attempt: r.attempt}
	run.runKey = run.Key
	_ = run.SetState(stateOfKey(run.State(), run.Key))
	run.hadState.Store(len(run.State()) > 0)
	r.result.Ran = true
	defer noteHolder(r.term)()
	hasReturned := false
	defer func() {
		if r.returnedAt = now(); !hasReturned {
			r.workErr = errNoReturn
			r.drive(machine.Returned{How: machine.Threw})
		}
	}()
	reason, err := run.run(func(ctx context.Context, _ *Term) error { return r.work(ctx, run) }, r.options.MaxRun)
	hasReturned, r.workErr = true, err
	mayHaveStopped := reason != nil && run.mayHaveNoticed.Load()
	// The work may watch the caller's context, which ends a moment before its own.
	if r.isSafe && !mayHaveStopped && r.ctx.Err() != nil {
		mayHaveStopped, reason = true, r.ctx.Err()
		run.finished.Store(false)
	}
	switch {
	case err != nil && errors.Is(err, run.overrun()):
		return machine.Returned{How: machine.Overran}
	case err != nil:
		return machine.Returned{How: machine.Threw}
	case mayHaveStopped:
		r.workErr = fmt.Errorf("baton: the work was interrupted, so it may be incomplete: %w", reason)
		return machine.Returned{How: machine.Interrupted}
	}
	return machine.Returned{How: machine.Succeeded}
}

// finish makes one attempt to record the outcome. A caller whose context has ended
// waits for only one of the client's timeouts.
func (r *runner) finish(how machine.Outcome) machine.Event {
	body := fields{"op": "finish", "job": r.job, "key": r.result.Key, "epoch": r.term.Epoch}
	if how != machine.Succeeded {
		body["error"] = errorText(r.workErr)
	}
	ctx, timeout := context.Background(), r.client.options.Timeout
	r.failure = r.post(ctx, jobsPath, body, attempt{least: patience, deadline: now() + timeout, expects: "{"}, &struct{}{})
	if r.failure != nil && r.ctx.Err() != nil && now() >= r.returnedAt+timeout {
		return machine.Failed{Failure: machine.Refused}
	}
	return r.resultOf(ctx, machine.JobAnswer{})
}

func (r *runner) warn(w machine.Warn) {
	name := r.job
	if w.Code == string(machine.Interrupted) {
		name += "/" + r.result.Key // each such key may need a repair
		w.Message = "the work was interrupted but returned nil, so the key counts as finished; RunOnce counts that as a failed attempt"
	}
	r.client.warn(w.Code, name, fmt.Errorf("baton: the job %q, key %q: %s", r.job, r.result.Key, w.Message))
}

// conclude returns the result of the call.
func (r *runner) conclude(outcome machine.Outcome) (_ OnceResult, err error) {
	switch outcome {
	case machine.Succeeded:
		if r.result.Status = "finished"; r.isSafe {
			r.lock.warnOfRefusedState()
		} else {
			err = r.lock.stateRefusal
		}
	case machine.KeyFinished, machine.KeyRunning:
		r.result.Status = string(outcome)
	case machine.KeyFailed:
		r.result.Status = string(outcome)
		err = fmt.Errorf("%w: the job %q has failed for the key %q", ErrNoAttempts, r.job, r.result.Key)
	case machine.Threw, machine.Interrupted, machine.Overran:
		err = r.workErr
	case machine.Unrecorded:
		message := fmt.Sprintf("the work of the job %q has run, but its end isn't recorded, so it may run again: %v", r.job, shown(r.failure))
		err = &Error{Status: "UNKNOWN", Code: asError(r.failure).Code, Message: message}
	default:
		err = waitError(r.ctx, outcome, r.failure)
	}
	return r.result, err
}
