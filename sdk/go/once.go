package baton

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

const (
	jobsPath       = "/v1/jobs"
	defaultBackoff = 5 * time.Second
)

// ErrNoAttempts means that all attempts for a job's key have been used.
var ErrNoAttempts = errors.New("baton: no attempt is left")

// The same rule as in baton once. A commit hash such as 012345d is no period.
var (
	periodLike = regexp.MustCompile(`^@?(?:(?:\d+(?:ms|s|min|m|h|d))+|(?i:hourly|daily|nightly|weekly|monthly|yearly|` +
		`[\d. ]+(?:s|sec|seconds|m|min|minutes?|h|hr|hours?|d|days?|w|weeks?|mo|months?|y|year)))$|\* \*`)
	hashLike = regexp.MustCompile(`^[[:xdigit:]]{7,}$`)
)

// OnceOptions configure a job. Set Key, Every or both.
type OnceOptions struct {
	// Key identifies the run, such as a Date or a schema version, and must be the
	// same on all replicas. RunOnce rejects a Key that looks like a period, such
	// as "1d" or "daily".
	Key string
	// Every is the job's period. Without a Key, the job runs once per period.
	// With a Key, Every only determines when the job is overdue.
	Every time.Duration
	// Location is the time zone for periods longer than an hour. Use your
	// scheduler's time zone. Default: time.Local.
	Location *time.Location
	// Attempts is the maximum number of attempts per key, across all replicas.
	// Default: 3.
	Attempts int
	// Skip returns immediately if another replica is running this key.
	Skip bool
	// SkipBusy returns immediately if any key of the job is running, so that
	// scheduled calls don't pile up behind a slow run.
	SkipBusy bool
	// Backoff is the delay after the first failed attempt. It doubles with each
	// attempt, up to a minute, and doesn't count against Wait. A negative value
	// disables it. Default: 5 s.
	Backoff time.Duration
	// These fields work as in LeadOptions. Exceeding MaxRun fails the attempt.
	Wait, TTL, StopTimeout, MaxRun time.Duration
	Device                         string
}

func (o OnceOptions) ofLock() LeadOptions {
	return LeadOptions{Wait: o.Wait, TTL: o.TTL, StopTimeout: o.StopTimeout, MaxRun: o.MaxRun, Device: o.Device}
}

func (o OnceOptions) check() error {
	if o.Key == "" && o.Every == 0 {
		return errors.New("baton: a job needs a Key or Every")
	}
	if o.Backoff > 24*time.Hour {
		return fmt.Errorf("baton: expected a Backoff of at most 24 h, not %v", o.Backoff)
	}
	return o.ofLock().check()
}

// beginning returns the fields of a begin for a call at this time.
func (o OnceOptions) beginning(at time.Time) fields {
	body := fields{"op": "begin", "device": processName()}
	if o.Location != nil {
		at = at.In(o.Location)
	}
	if o.Key == "" {
		_, offset := at.Zone()
		body["time_ms"], body["utc_offset_ms"] = at.UnixMilli(), offset*1000
	}
	if o.Every != 0 {
		body["every_ms"] = o.Every.Milliseconds()
	}
	if o.Backoff == 0 {
		o.Backoff = defaultBackoff
	}
	// SkipBusy recognizes an older relay by its refusal of this field.
	if o.Backoff > 0 || o.SkipBusy {
		body["backoff_ms"] = longer(o.Backoff, 0).Milliseconds()
	}
	return body.with(fields{"key": o.Key, "attempts": o.Attempts, "device": o.Device})
}

// Date returns the key for the day of t in its location, such as "2027-01-31".
func Date(t time.Time) string { return t.Format("2006-01-02") }

// Run is one attempt at a job's key. Its state comes only from earlier attempts
// at the same key.
type Run struct {
	*Term
	Key string
	// Attempt counts from 1.
	Attempt int
}

// OnceResult is the outcome of Once.
type OnceResult struct {
	// Ran is true if this call has run the work, with or without success.
	Ran bool `json:"ran"`
	// Status is "finished" on success, "running" if the call skipped a run in
	// progress, "failed" with ErrNoAttempts, and empty with any other error.
	Status string `json:"status"`
	Key    string `json:"key"`
}

// RunOnce calls work on one replica for each key or period. The other replicas
// wait, and one of them takes over if work fails or its process crashes. Runs of
// one job never overlap. RunOnce returns nil if the key has finished on any
// replica, or was skipped.
//
// The attempt fails if work returns an error or panics. It also fails if work may
// have returned early, because ctx ended or because work was told to stop. A
// waiting or later call makes the next attempt.
//
// RunOnce returns the error from work, as Lead does, or an error that matches
// ErrNoAttempts, ErrHeld or ErrUnavailable. If work succeeded but Baton couldn't
// record that, RunOnce fails with the status UNKNOWN.
func (c *Client) RunOnce(ctx context.Context, job string, o OnceOptions, work func(context.Context, *Run) error) error {
	if periodLike.MatchString(o.Key) && !hashLike.MatchString(o.Key) {
		return fmt.Errorf("baton: the Key %q looks like a period, but would run only once; set Every instead, or give the key a prefix", o.Key)
	}
	defer c.watchWait(job, o.ofLock())()
	_, err := c.once(&runner{ctx: ctx, job: job, options: o, work: work, isSafe: true})
	return err
}

// Once is a lenient form of RunOnce. It records the key as finished whenever work
// returns nil, and only warns if the work's context had ended. Work that stops
// early must therefore return an error.
func (c *Client) Once(ctx context.Context, job string, o OnceOptions, work func(context.Context, *Run) error) (OnceResult, error) {
	return c.once(&runner{ctx: ctx, job: job, options: o, work: work})
}

func (c *Client) once(r *runner) (OnceResult, error) {
	o := r.options
	if err := o.check(); err != nil {
		return OnceResult{}, err
	}
	r.route, r.at = c.newRoute(), time.Now()
	r.tokens = &c.lockTokens
	waitUntil := deadlineAfter(o.Wait)
	r.machine = machine.NewRun(machine.RunOptions{
		Relays: len(c.options.Relays), Timeout: c.options.Timeout, WaitUntil: waitUntil, RetryUntil: waitUntil,
		Skip: o.Skip, SkipBusy: o.SkipBusy, Safe: r.isSafe,
	})
	return r.conclude(r.drive(machine.Start{}))
}

// Job is a job with its recent runs, newest first.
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

// Jobs returns the named job, or all jobs in the namespace if name is empty.
func (c *Client) Jobs(ctx context.Context, name string) ([]Job, error) {
	answer, err := ask[struct{ Jobs []Job }](ctx, c, jobsPath, fields{"op": "list"}.with(fields{"job": name}), 0)
	return answer.Jobs, err
}
