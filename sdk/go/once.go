package baton

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const jobsPath = "/v1/jobs"

// A run's end is retried for so many of the client's timeouts, also without a right.
const finishTimeouts = 6

// ErrNoAttempts says that all attempts at a job's key have failed before.
var ErrNoAttempts = errors.New("baton: no attempt is left")

// errSettled ends the wait for a job's lock, because the key needs no run here.
var errSettled = errors.New("baton: the key needs no run")

// OnceOptions need Key, Every or both.
type OnceOptions struct {
	// Key names what must happen once, such as a Date or a migration's version.
	Key string
	// Every is the job's period, by which it can be overdue. Without a Key, the
	// current period is the key.
	Every time.Duration
	// Location is the time zone of periods above an hour. Default: time.Local.
	Location *time.Location
	// Attempts limits the runs of a key, by all replicas together. Default: 3.
	Attempts int
	// Skip returns if this key runs elsewhere, instead of waiting to take over.
	Skip bool
	// These are as in LeadOptions.
	Wait, TTL, StopTimeout time.Duration
	Device                 string
}

// Date returns the key for the day of t in its location, such as "2027-01-31".
func Date(t time.Time) string { return t.Format("2006-01-02") }

// Run is one attempt at a key, under a term of the job's lock. Its state comes
// only from earlier attempts at the same key.
type Run struct {
	*Term
	Key string
	// Attempt counts from 1.
	Attempt int
}

// OnceResult tells what became of a key.
type OnceResult struct {
	// Ran is true if this call has run the work, with or without success.
	Ran bool `json:"ran"`
	// Status is "finished"; "running" with Skip; "failed" with ErrNoAttempts; or
	// empty with any other error.
	Status string `json:"status"`
	Key    string `json:"key"`
}

// Once calls work unless a replica has finished the key. Runs of one job never
// overlap. If work returns nil, the key is finished for good, so work that stops
// early must return an error. A waiting replica then makes the next attempt.
//
// Once returns the error of work as Lead does, or one that matches ErrNoAttempts,
// ErrHeld or ErrUnavailable. It also fails if it couldn't record a finished run.
func (c *Client) Once(ctx context.Context, job string, o OnceOptions, work func(context.Context, *Run) error) (OnceResult, error) {
	if o.Key == "" && o.Every == 0 {
		return OnceResult{}, errors.New("baton: Once needs a Key or Every")
	}
	if err := checkTimes(o.TTL, o.StopTimeout); err != nil {
		return OnceResult{}, err
	}
	j := &onceCall{route: c.newRoute(), job: job, options: o, work: work, at: time.Now(), waiting: newWaitLimit(o.Wait)}
	if o.Location != nil {
		j.at = j.at.In(o.Location)
	}
	err := j.settle(ctx)
	if j.result.Status == "failed" {
		err = fmt.Errorf("%w: the job %q has failed for the key %q", ErrNoAttempts, job, j.result.Key)
	}
	return j.result, err
}

// A onceCall is one call of Once.
type onceCall struct {
	*route
	job     string
	options OnceOptions
	work    func(context.Context, *Run) error
	at      time.Time // read once, so that a long wait can't change the key
	waiting *waitLimit
	result  OnceResult
}

// keyStatus is the answer to a begin.
type keyStatus struct {
	Status, Key string
	Attempt     int
}

// beginning returns the request that begins a run. Without an epoch, it only asks.
func (j *onceCall) beginning(epoch uint64) fields {
	o := j.options
	body := fields{"op": "begin", "job": j.job, "device": processName()}
	if o.Key == "" {
		_, offset := j.at.Zone()
		body["time_ms"], body["utc_offset_ms"] = j.at.UnixMilli(), offset*1000
	}
	if o.Every != 0 {
		body["every_ms"] = o.Every.Milliseconds()
	}
	return body.with(fields{"key": o.Key, "attempts": o.Attempts, "device": o.Device, "epoch": epoch})
}

func (j *onceCall) take(answer keyStatus) {
	j.result.Key = answer.Key
	if s := answer.Status; s == "finished" || s == "failed" || s == "running" && j.options.Skip {
		j.result.Status = s
	}
}

func (j *onceCall) isSettled() bool { return j.result.Ran || j.result.Status != "" }

// look makes one attempt to read the key's status.
func (j *onceCall) look(ctx context.Context) error {
	var answer keyStatus
	err := j.post(ctx, jobsPath, j.beginning(0), attempt{least: patience, deadline: deadlineOf(ctx), expects: `"key"`}, &answer)
	if err == nil {
		j.take(answer)
	}
	return err
}

// lookAgain is for a caller that skips. Replicas that start together all find the
// key due, so the losers learn only during their wait that it runs.
func (j *onceCall) lookAgain(ctx context.Context) error {
	if err := j.look(ctx); err != nil {
		return j.retry(ctx, err)
	}
	if j.isSettled() {
		return errSettled
	}
	return nil
}

// ask repeats look within the wait's limit.
func (j *onceCall) ask(ctx context.Context) error {
	for err := j.look(ctx); err != nil; err = j.look(ctx) {
		if err = j.waiting.retry(ctx, j.route, err); err != nil {
			return err
		}
	}
	j.waiting.undecided = 0
	return nil
}

func (j *onceCall) settle(ctx context.Context) error {
	if err := j.ask(ctx); err != nil {
		return err
	}
	for pauses := (backoff{}); !j.isSettled(); {
		if err := j.takeTurn(ctx); err != nil || j.isSettled() {
			return err
		}
		const why = "the job's lock was lost before the run began"
		if j.waiting.left() == 0 {
			return &Error{Status: "UNAVAILABLE", Message: why}
		}
		j.client.report(fmt.Errorf("baton: %q: %s", j.job, why))
		sleep(ctx, shorter(pauses.failed(0), j.waiting.left()))
	}
	return nil
}

// takeTurn waits for the job's lock, and runs the key if that is still due.
func (j *onceCall) takeTurn(ctx context.Context) error {
	o := j.options
	s, err := j.client.newCandidate(j.job, LeadOptions{TTL: o.TTL, StopTimeout: o.StopTimeout, Device: o.Device}, j.waiting)
	if err != nil {
		return err
	}
	s.ofJob = true
	if o.Skip {
		s.whileHeld = j.lookAgain
	}
	err = s.lead(ctx, func(working context.Context, term *Term) error {
		run, err := j.begin(ctx, term)
		if run == nil {
			return err
		}
		return j.perform(ctx, working, run)
	})
	switch {
	case err == errSettled:
		return nil
	case err == ErrHeld && !j.isSettled() && !o.Skip:
		// The key may have finished during the wait, while another one has the lock now.
		if failure := j.ask(ctx); failure != nil || j.isSettled() {
			return failure
		}
	case err == nil && !j.isSettled():
		return ctx.Err()
	}
	return err
}

// begin returns neither a run nor an error if the key is settled, or the term over.
func (j *onceCall) begin(ctx context.Context, term *Term) (*Run, error) {
	if term.Check() != nil {
		return nil, nil
	}
	var answer keyStatus
	if err := record(ctx, term, j.beginning(term.Epoch), 1, &answer); err != nil {
		if asError(err).Status == "STALE_EPOCH" || term.Check() != nil {
			return nil, nil
		}
		return nil, err
	}
	if j.take(answer); answer.Status != "begun" || term.Check() != nil {
		return nil, nil
	}
	term.runKey = answer.Key
	_ = term.SetState(stateOfKey(term.State(), answer.Key))
	term.hadState.Store(len(term.State()) > 0)
	return &Run{Term: term, Key: answer.Key, Attempt: answer.Attempt}, nil
}

// perform calls the work with the context working, and records its outcome.
func (j *onceCall) perform(ctx, working context.Context, run *Run) (err error) {
	body := fields{"op": "finish", "job": j.job, "key": run.Key, "epoch": run.Epoch}
	defer func() {
		if err != nil {
			body["error"] = errorText(err)
		}
		switch unrecorded := record(ctx, run.Term, body, finishTimeouts, &struct{}{}); {
		case unrecorded == nil && err == nil:
			j.result.Status = "finished"
		case err == nil:
			err = fmt.Errorf("baton: the work of the job %q has run, but its end isn't recorded, so it may run again: %w", j.job, unrecorded)
		case unrecorded != nil:
			j.client.report(unrecorded)
		}
	}()
	j.result.Ran = true
	err = errors.New("the work has panicked") // unless it returns
	return run.explain(j.work(working, run))
}

// record writes to a job's records, and retries while the right lasts. It tries
// for so many timeouts even without a right, and for one after the end of ctx,
// because a run whose end isn't recorded is repeated.
func record(ctx context.Context, term *Term, body fields, timeouts int, out any) error {
	for r := term.session.fork(); ; timeouts-- {
		err := r.call(context.Background(), jobsPath, body, 0, r.client.options.Timeout, out)
		if err == nil || !asError(err).passes() || term.left() <= 0 && timeouts <= 1 || ctx.Err() != nil {
			return err
		}
	}
}

// Job has a job's last runs, newest first.
type Job struct {
	Name    string   `json:"job"`
	EveryMs int64    `json:"every_ms"`
	Overdue bool     `json:"overdue"`
	Runs    []JobRun `json:"runs"`
}

// JobRun is the record of a Run.
type JobRun struct {
	Key     string `json:"key"`
	Attempt int    `json:"attempt"`
	Epoch   uint64 `json:"epoch"`
	Device  string `json:"device"`
	BeganMs int64  `json:"began_ms"`
	TookMs  int64  `json:"took_ms"`
	Outcome string `json:"outcome"` // running, finished, failed or lost
	Error   string `json:"error,omitempty"`
}

// Jobs returns the job with this name, or with "" all jobs of the namespace.
func (c *Client) Jobs(ctx context.Context, name string) ([]Job, error) {
	answer, err := ask[struct{ Jobs []Job }](ctx, c, jobsPath, fields{"op": "list"}.with(fields{"job": name}), 0)
	return answer.Jobs, err
}
