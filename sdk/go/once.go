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

// ErrNoAttempts says that all attempts at a job's key have failed before.
var ErrNoAttempts = errors.New("baton: no attempt is left")

// The same rule as in baton once. A commit hash such as 012345d is no period.
var (
	periodLike = regexp.MustCompile(`^@?(?:(?:\d+(?:ms|s|min|m|h|d))+|(?i:hourly|daily|nightly|weekly|monthly|yearly|` +
		`[\d. ]+(?:s|sec|seconds|m|min|minutes?|h|hr|hours?|d|days?|w|weeks?|mo|months?|y|year)))$|\* \*`)
	hashLike = regexp.MustCompile(`^[[:xdigit:]]{7,}$`)
)

// OnceOptions need Key, Every or both.
type OnceOptions struct {
	// Key names what must happen once, such as a Date or a migration's version.
	// RunOnce refuses a Key that looks like a period, such as "1d" or "daily".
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
	// SkipBusy returns if any key of the job runs, so that ticks don't pile up
	// behind a slow run.
	SkipBusy bool
	// Backoff is the first pause between a failed attempt and the next one, by any
	// replica. It doubles up to a minute, and doesn't count against Wait. A
	// negative value means no pause. Default: 5 s.
	Backoff time.Duration
	// These are as in LeadOptions. At MaxRun, the attempt has failed.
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
	// Status is "finished"; "running" with Skip or SkipBusy; "failed" with
	// ErrNoAttempts; or empty with any other error.
	Status string `json:"status"`
	Key    string `json:"key"`
}

// RunOnce calls work unless a replica has finished the key. Runs of one job never
// overlap. It returns nil if the key is finished, here or elsewhere, or skipped.
//
// The attempt fails if work returns an error or panics. It also fails if work may
// have returned early: because ctx has ended, or because the context of work has
// ended and work may have noticed. A waiting or later call makes the next attempt.
//
// RunOnce returns the error of work as Lead does, or one that matches
// ErrNoAttempts, ErrHeld or ErrUnavailable. If it can't record a finished run, it
// fails with the status UNKNOWN.
func (c *Client) RunOnce(ctx context.Context, job string, o OnceOptions, work func(context.Context, *Run) error) error {
	if periodLike.MatchString(o.Key) && !hashLike.MatchString(o.Key) {
		return fmt.Errorf("baton: the Key %q looks like a period, but would run only once; set Every instead, or give the key a prefix", o.Key)
	}
	defer c.watchWait(job, o.ofLock())()
	_, err := c.once(&runner{ctx: ctx, job: job, options: o, work: work, isSafe: true})
	return err
}

// Once is RunOnce that trusts the work: if work returns nil, the key is finished
// for good, even if its context had ended. Once only warns about that, so work
// that stops early must return an error.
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
