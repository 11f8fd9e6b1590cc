// More rules for go_rules.go: locks and jobs that never fail silently.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	baton "baton.example/baton.git/sdk/go"
)

// No term expires with this TTL, so a lock that is free again was released.
var lasting = baton.LeadOptions{TTL: 240 * time.Second}

func idleRun(context.Context, *baton.Run) error { return nil }

func statusOf(err error) any {
	if err == nil {
		return nil
	}
	return described(err)["status"]
}

func (c *checker) eventually(what string, holds func() bool) {
	for deadline := time.Now().Add(20 * time.Second); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.equal(what, false, true)
			return
		}
	}
}

// A spy is a client that keeps its reports.
type spy struct {
	*baton.Client
	mu      sync.Mutex
	reports string
}

// newSpy lets intercept answer in the relay's place, unless it returns the code 0.
func newSpy(intercept func(request string) (code int, body string)) *spy {
	s, real := &spy{}, &http.Transport{MaxIdleConnsPerHost: 100}
	send := func(r *http.Request) (*http.Response, error) {
		request, _ := io.ReadAll(r.Body)
		if code, body := intercept(string(request)); code != 0 {
			return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader(body))}, nil
		}
		r.Body = io.NopCloser(bytes.NewReader(request))
		return real.RoundTrip(r)
	}
	s.Client = newClient(baton.Options{HTTPClient: &http.Client{Transport: transport(send)}, OnError: func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reports += err.Error()
	}})
	return s
}

func passAll(string) (int, string) { return 0, "" }

func (s *spy) hasReported(words string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.reports, words)
}

// endOf returns "returned", a panic's value, or nil after Goexit.
func endOf(call func()) any {
	end := make(chan any, 2)
	go func() {
		defer func() { end <- recover() }()
		call()
		end <- "returned"
	}()
	return <-end
}

func panicsAndGoexitRelease(ctx context.Context, c *checker) {
	own := newSpy(passAll)
	for want, leave := range map[any]func(){"boom": func() { panic("boom") }, nil: runtime.Goexit} {
		for _, maxRun := range []time.Duration{0, time.Hour} {
			name := fmt.Sprint("go-leaves-", want, maxRun)
			c.equal("a lock's end", endOf(func() {
				own.Lock(ctx, name, baton.LeadOptions{MaxRun: maxRun}, func(context.Context, *baton.Term) error { leave(); return nil })
			}), want)
			options := baton.OnceOptions{Key: "a", Attempts: 1, Wait: -1, MaxRun: maxRun}
			c.equal("a run's end", endOf(func() {
				own.RunOnce(ctx, name, options, func(context.Context, *baton.Run) error { leave(); return nil })
			}), want)
			c.is("the next run", own.RunOnce(ctx, name, options, idleRun), baton.ErrNoAttempts)
			c.is("the next lock", own.TryLock(ctx, name, lasting, idle), nil)
		}
	}
	exit := func(context.Context, *baton.Term) error { runtime.Goexit(); return nil }
	c.equal("a worker fails", own.LeadPartitions(ctx, "go-exits", 2, baton.PartitionOptions{}, exit) != nil, true)
	own = newSpy(passAll)
	elector := own.Elector("go-exits-elector", baton.ElectorOptions{OnElected: exit})
	c.is("a start", elector.Start(ctx), nil)
	c.eventually("an elector reports it", func() bool { return own.hasReported("Goexit") })
	elector.Stop()
}

func handlesOutlastTheirContext(ctx context.Context, c *checker) {
	waiting, cancel := context.WithCancel(ctx)
	lock, err := client.Acquire(waiting, "go-handle", lasting)
	cancel()
	if c.is("a handle", err, nil); err != nil {
		return
	}
	c.is("its context", lock.Context().Err(), nil)
	c.is("another caller", client.TryLock(ctx, "go-handle", lasting, idle), baton.ErrHeld)
	c.equal("re-entry", statusOf(client.Lock(lock.Context(), "go-handle", lasting, idle)), "INVALID")
	c.equal("two releases", []error{lock.Release(), lock.Release()}, []error{nil, nil})
	c.is("its context afterwards", lock.Context().Err(), context.Canceled)
	c.is("detached work", client.TryLock(detached{ctx, lock.Context()}, "go-handle", lasting, idle), nil)
}

// detached stands for context.WithoutCancel.
type detached struct {
	context.Context
	values context.Context
}

func (d detached) Value(key any) any { return d.values.Value(key) }

func nestedCallsAreNoticed(ctx context.Context, c *checker) {
	own, depth := newSpy(passAll), 0
	var descend baton.Work
	descend = func(ctx context.Context, _ *baton.Term) error {
		depth++
		return own.Lock(ctx, "go-nested-pool", baton.LeadOptions{Slots: 2}, descend)
	}
	c.equal("beyond the last slot", statusOf(descend(ctx, nil)), "INVALID")
	c.equal("the calls", depth, 3)
	c.is("a nested Lead", client.Lock(ctx, "go-nested", lasting, func(ctx context.Context, _ *baton.Term) error {
		c.equal("a nested job", statusOf(own.RunOnce(ctx, "go-nested", baton.OnceOptions{Key: "a"}, idleRun)), "INVALID")
		return own.Lead(ctx, "go-nested", baton.LeadOptions{Wait: time.Millisecond}, idle)
	}), baton.ErrHeld)
	c.equal("its warning", own.hasReported("already holds"), true)
}

func hungWorkIsLeftBehind(ctx context.Context, c *checker) {
	own, hang := newSpy(passAll), make(chan error)
	defer close(hang)
	limited := baton.LeadOptions{TTL: lasting.TTL, MaxRun: 50 * time.Millisecond}
	c.is("a lock", own.Lock(ctx, "go-hung", limited, func(context.Context, *baton.Term) error { return <-hang }), baton.ErrExpired)
	options := baton.OnceOptions{Key: "a", MaxRun: limited.MaxRun}
	c.is("a run", own.RunOnce(ctx, "go-hung", options, func(context.Context, *baton.Run) error { return <-hang }), baton.ErrExpired)
	lock, err := own.Acquire(ctx, "go-hung", limited)
	if c.is("a handle", err, nil); err != nil {
		return
	}
	c.equal("its right ends at the limit", lock.Right() <= limited.MaxRun, true)
	c.is("its successor", own.Lock(ctx, "go-hung", lasting, idle), nil)
	c.eventually("its warning", func() bool { return own.hasReported("maximum run time") })
	c.is("its release", lock.Release(), baton.ErrExpired)
	c.equal("its reason", lock.Why(), "max_run")
}

// Work that ignores its own context may still watch the caller's.
func cancelledRunsFail(ctx context.Context, c *checker) {
	for _, looks := range []bool{false, true} {
		own, job := newSpy(passAll), fmt.Sprint("go-interrupted-", looks)
		interrupted := func() (context.Context, func(context.Context, *baton.Run) error) {
			ctx, stop := context.WithCancel(ctx)
			return ctx, func(ctx context.Context, _ *baton.Run) error {
				if stop(); looks {
					<-ctx.Done()
				}
				return nil
			}
		}
		stopping, work := interrupted()
		options := baton.OnceOptions{Key: "a", Attempts: 1}
		c.is("RunOnce", own.RunOnce(stopping, job, options, work), context.Canceled)
		c.is("its record", own.RunOnce(ctx, job, options, idleRun), baton.ErrNoAttempts)
		stopping, work = interrupted()
		result, err := own.Once(stopping, job, baton.OnceOptions{Key: "b"}, work)
		c.equal("Once only warns", []any{result.Status, err, own.hasReported("RunOnce")}, []any{"finished", nil, looks})
	}
}

func unnoticedEndsDontCount(ctx context.Context, c *checker) {
	var hasBegun atomic.Bool
	own := newSpy(func(request string) (int, string) {
		switch {
		case strings.Contains(request, `"renew"`) && hasBegun.Load():
			return 200, `{"sessions":[{"error":"EXPIRED"}]}`
		case strings.Contains(request, `"finish"`):
			return 200, `{}`
		}
		return 0, ""
	})
	c.is("a run", own.RunOnce(ctx, "go-unnoticed", baton.OnceOptions{Key: "a", TTL: 4 * time.Second}, func(context.Context, *baton.Run) error {
		hasBegun.Store(true)
		c.eventually("its term ends", func() bool { return own.hasReported("outlived") })
		return nil
	}), nil)
}

func periodsAreNoKeys(ctx context.Context, c *checker) {
	for _, key := range []string{"1d", "@1d", "daily", "@Daily", "1h30m", "500ms", "1.5 h", "2 weeks", "1M", "0 3 * * *", "24h0m0s"} {
		err := client.RunOnce(ctx, "go-periods", baton.OnceOptions{Key: key}, idleRun)
		c.equal(key+" is refused", strings.Contains(fmt.Sprint(err), "Every"), true)
	}
	for _, key := range []string{"012345d", "42", "d", "v1d", "daily-7", "@alice"} {
		c.is(key, client.RunOnce(ctx, "go-periods", baton.OnceOptions{Key: key}, idleRun), nil)
	}
	result, err := client.Once(ctx, "go-periods", baton.OnceOptions{Key: "daily"}, idleRun)
	c.equal("Once takes any key", []any{result.Ran, err}, []any{true, nil})
}

// These nested calls don't get the holder's context, so only a warning is possible.
func longWaitsForTheOwnProcess(ctx context.Context, c *checker) {
	warns := func(what string, wait func(context.Context, *baton.Client) error) error {
		waiting, stop := context.WithTimeout(ctx, 20*time.Second)
		defer stop()
		own := newClient(baton.Options{Timeout: 2 * time.Second, OnError: func(err error) {
			if strings.Contains(err.Error(), "this process holds") {
				stop()
			}
		}})
		c.is(what, wait(waiting, own), context.Canceled)
		return nil
	}
	const name = "go-own-process"
	c.is("a lock", client.Lock(ctx, name, lasting, func(context.Context, *baton.Term) error {
		return warns("a job in a lock", func(ctx context.Context, own *baton.Client) error {
			return own.RunOnce(ctx, name, baton.OnceOptions{Key: "a"}, idleRun)
		})
	}), nil)
	c.is("a job", client.RunOnce(ctx, name, baton.OnceOptions{Key: "b"}, func(context.Context, *baton.Run) error {
		return warns("a handle in a job", func(ctx context.Context, own *baton.Client) error {
			_, err := own.Acquire(ctx, name, lasting)
			return err
		})
	}), nil)
	lock, err := client.Acquire(ctx, name, lasting)
	if c.is("a handle", err, nil); err == nil {
		defer lock.Release()
		warns("a lock behind a handle", func(ctx context.Context, own *baton.Client) error { return own.Lock(ctx, name, lasting, idle) })
	}
}

func outlivedTermsAreReported(ctx context.Context, c *checker) {
	own := newSpy(func(request string) (int, string) {
		if strings.Contains(request, `"renew"`) {
			return 200, `{"sessions":[{"error":"EXPIRED"}]}`
		}
		return 0, ""
	})
	c.is("Lead", own.Lead(ctx, "go-outlived", baton.LeadOptions{TTL: 2 * time.Second}, func(context.Context, *baton.Term) error {
		c.eventually("its warning", func() bool { return own.hasReported("outlived") })
		return nil
	}), nil)
	err := own.Lock(ctx, "go-outlived", lasting, func(ctx context.Context, _ *baton.Term) error {
		<-ctx.Done()
		return errWork
	})
	c.equal("Lock has both errors", errors.Is(err, errWork) && errors.Is(err, baton.ErrLost), true)
}

// A relay of 0.5.0 refuses backoff_ms, doesn't say busy, and gives no retry_ms.
func jobsWorkAtAnOlderRelay(ctx context.Context, c *checker) {
	var finishes atomic.Int32
	own := newSpy(func(request string) (int, string) {
		switch {
		case strings.Contains(request, "backoff_ms"):
			return 400, `{"error":"INVALID","message":"a field is unknown"}`
		case strings.Contains(request, `"tick"`):
			return 200, `{"status":"due","key":"tick"}`
		case strings.Contains(request, `"finish"`) && finishes.Add(1) < 3:
			return 429, `{"error":"LIMIT","message":"try again shortly"}`
		}
		return 0, ""
	})
	c.is("a run", own.RunOnce(ctx, "go-older", baton.OnceOptions{Key: "a"}, func(context.Context, *baton.Run) error {
		return own.RunOnce(ctx, "go-older", baton.OnceOptions{Key: "tick", SkipBusy: true, Backoff: -1, Wait: -1}, idleRun)
	}), nil)
}

func electorsPublishLater(ctx context.Context, c *checker) {
	var hasSpace atomic.Bool
	own := newSpy(func(request string) (int, string) {
		if strings.Contains(request, `"publish"`) && !hasSpace.Load() {
			return 429, `{"error":"LIMIT","message":"the namespace is full"}`
		}
		return 0, ""
	})
	elector := own.Elector("go-full", baton.ElectorOptions{LeadOptions: lasting, Value: 7})
	c.is("a start", elector.Start(ctx), nil)
	defer elector.Stop()
	c.eventually("it leads and reports", func() bool { return elector.IsLeader() && own.hasReported("is full") })
	hasSpace.Store(true)
	c.eventually("it publishes", func() bool {
		leader, _ := own.LeaderValue(ctx, "go-full")
		return string(leader.Value) == "7"
	})
}

func refusedStatesOnlyWarn(ctx context.Context, c *checker) {
	own := newSpy(passAll)
	c.is("a lock", own.Lock(ctx, "go-large", lasting, func(_ context.Context, term *baton.Term) error {
		return term.SetState(strings.Repeat("x", 2000))
	}), nil)
	c.equal("its warning", own.hasReported("without its state"), true)
}

func errorsNameTheLock(ctx context.Context, c *checker) {
	text := fmt.Sprint(client.Lock(ctx, "tenant/7", lasting, idle))
	c.equal(text, strings.Contains(text, "tenant/7") && !strings.Contains(text, "user"), true)
}

func locksShareRenewals(ctx context.Context, c *checker) {
	var isShared atomic.Bool
	locks := make([]*baton.Lock, 100)
	own := newSpy(func(request string) (int, string) {
		isShared.CompareAndSwap(false, strings.Count(request, `"seen"`) >= len(locks)/5)
		return 0, ""
	})
	for i := range locks {
		var err error
		if locks[i], err = own.Acquire(ctx, fmt.Sprint("go-many-", i), lasting); err != nil {
			c.is("a lock", err, nil)
			return
		}
	}
	c.eventually("a request renews many locks", isShared.Load)
	c.is("an erasure", own.Forget(ctx, "go-many-99"), nil)
	<-locks[99].Context().Done()
	c.is("the erased lock", locks[99].Release(), baton.ErrLost)
	for _, lock := range locks[:99] {
		c.is("another lock", lock.Release(), nil)
	}
}
