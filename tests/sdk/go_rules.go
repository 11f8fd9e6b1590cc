// The promises that only the library for Go makes. The order "rules" checks them.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	baton "baton.example/baton.git/sdk/go"
)

// A checker keeps the promises that were broken.
type checker struct{ broken []string }

func (c *checker) equal(what string, got, want any) {
	if !reflect.DeepEqual(got, want) {
		c.broken = append(c.broken, fmt.Sprintf("%s: expected %v, not %v", what, want, got))
	}
}

func (c *checker) is(what string, got, want error) {
	if !errors.Is(got, want) {
		c.equal(what, got, want)
	}
}

func newClient(o baton.Options) *baton.Client {
	made, err := baton.New(o)
	if err != nil {
		panic(err)
	}
	return made
}

func idle(context.Context, *baton.Term) error { return nil }

func locksReuseConnections(ctx context.Context, c *checker) {
	const locks = 40
	var dials atomic.Int32
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	own := newClient(baton.Options{HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}})
	defer own.Close()
	for i := 0; i < locks; i++ {
		c.is("a lock", own.Lead(ctx, "go-brief", baton.LeadOptions{}, idle), nil)
	}
	c.equal(fmt.Sprint(dials.Load(), " connections are few"), dials.Load() < locks/4, true)
}

func heldIsNotUnavailable(ctx context.Context, c *checker) {
	err := client.TryLead(ctx, "go-try", baton.LeadOptions{}, func(ctx context.Context, term *baton.Term) error {
		_, err := client.SetState(ctx, "go-other", "a/b", 1, baton.WriteOptions{Term: term})
		c.equal("a term of another group is refused", err != nil, true)
		return client.TryLead(ctx, "go-try", baton.LeadOptions{}, idle)
	})
	c.equal("held", []bool{errors.Is(err, baton.ErrHeld), errors.Is(err, baton.ErrUnavailable)}, []bool{true, false})
	noWay := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no way") }
	cutOff := newClient(baton.Options{HTTPClient: &http.Client{Transport: &http.Transport{DialContext: noWay}}})
	err = cutOff.TryLead(ctx, "go-try", baton.LeadOptions{}, idle)
	c.equal("cut off", []bool{errors.Is(err, baton.ErrHeld), errors.Is(err, baton.ErrUnavailable)}, []bool{false, true})
}

func unfinishedRunsAreRecorded(ctx context.Context, c *checker) {
	options := baton.OnceOptions{Key: "a", Attempts: 2, Every: 24 * time.Hour, Backoff: -1}
	func() {
		defer func() { c.equal("the panic", recover(), "boom") }()
		client.Once(ctx, "go-job", options, func(context.Context, *baton.Run) error { panic("boom") })
	}()
	stopping, stop := context.WithCancel(ctx)
	defer stop()
	result, err := client.Once(stopping, "go-job", options, func(ctx context.Context, _ *baton.Run) error {
		stop()
		return ctx.Err()
	})
	c.is("a cancelled run", err, context.Canceled)
	c.equal("its result", result, baton.OnceResult{Ran: true, Key: "a"})
	_, err = client.Once(ctx, "go-job", options, func(context.Context, *baton.Run) error { return nil })
	c.is("a third call", err, baton.ErrNoAttempts)
	jobs, err := client.Jobs(ctx, "go-job")
	c.is("the list", err, nil)
	var failures []string
	for _, job := range jobs {
		for _, run := range job.Runs {
			failures = append(failures, run.Error)
		}
	}
	c.equal("the records", failures, []string{"context canceled", "the work has panicked or called Goexit"})
}

func daysAreLocal(ctx context.Context, c *checker) {
	for _, hours := range []int{-12, 14} { // at any time, one of them has another date than UTC
		zone := time.FixedZone("", hours*3600)
		before := baton.Date(time.Now().In(zone))
		result, err := client.Once(ctx, fmt.Sprint("go-zone", hours), baton.OnceOptions{Every: 24 * time.Hour, Location: zone},
			func(context.Context, *baton.Run) error { return nil })
		if c.is("a daily job", err, nil); result.Key != before {
			c.equal("its key", result.Key, baton.Date(time.Now().Add(time.Second).In(zone)))
		}
	}
}

func electorsOutlastErrors(ctx context.Context, c *checker) {
	var reported atomic.Int32
	own := newClient(baton.Options{OnError: func(err error) {
		if errors.Is(err, errWork) {
			reported.Add(1)
		}
	}})
	var reasons []error
	elected := make(chan *baton.Term, 1)
	elector := own.Elector("go-elector", baton.ElectorOptions{
		LeadOptions: baton.LeadOptions{TTL: 240 * time.Second},
		OnElected: func(_ context.Context, term *baton.Term) error {
			if len(reasons) == 0 {
				return errWork
			}
			elected <- term
			return nil
		},
		OnLost: func(reason error) { reasons = append(reasons, reason) },
	})
	elector.Stop()
	for i := 0; i < 2; i++ {
		c.is("a start", elector.Start(ctx), nil)
		c.equal("a second start is refused", elector.Start(ctx) != nil, true)
		term := <-elected
		valid, err := term.Verify(ctx)
		c.equal("the term goes on", []any{valid, err, elector.IsLeader()}, []any{true, nil, true})
		elector.Stop()
		valid, err = term.Verify(ctx)
		c.equal("it has handed over", []any{valid, err, elector.IsLeader()}, []any{false, nil, false})
	}
	c.equal("reasons", reasons, []error{baton.ErrClosed, context.Canceled, context.Canceled})
	c.equal("reports", reported.Load(), int32(1))
}

// Apps of 0.4.0 may rely on exactly these fields.
var _ = baton.Scope(struct{ User, Device, Room string }{})

func noStateErasesProgress(ctx context.Context, c *checker) {
	for i := 0; i < 2; i++ {
		stopping, stop := context.WithCancel(ctx)
		work := func(_ context.Context, term *baton.Term) error {
			defer stop()
			c.equal("the state", string(term.State()), "")
			c.is("a save", term.Save(ctx, 500), nil)
			return term.SetState(nil)
		}
		c.is("partitions", client.LeadPartitions(stopping, "go-erase-parts", 1, baton.PartitionOptions{}, work), nil)
		c.is("a lock", client.Lead(ctx, "go-erase", baton.LeadOptions{}, work), nil)
	}
}

type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

// The first answer is from before the key's end, and the lock stays held.
func keysFinishDuringTheWait(ctx context.Context, c *checker) {
	options, work := baton.OnceOptions{Key: "a", Wait: time.Millisecond}, func(context.Context, *baton.Run) error { return nil }
	_, err := client.Once(ctx, "go-late", options, work)
	c.is("the run", err, nil)
	var asked atomic.Bool
	own := newClient(baton.Options{HTTPClient: &http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/jobs" && !asked.Swap(true) {
			return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(`{"status":"running","key":"a"}`))}, nil
		}
		return http.DefaultTransport.RoundTrip(r)
	})}})
	c.is("the waiter", client.Lead(ctx, "go-late", baton.LeadOptions{}, func(context.Context, *baton.Term) error {
		result, err := own.Once(ctx, "go-late", options, work)
		c.equal("its result", result, baton.OnceResult{Status: "finished", Key: "a"})
		return err
	}), nil)
}

// A string in Go has a file's bytes, whatever their encoding is.
func secretsInUTF16(_ context.Context, c *checker) {
	sign := func(file string) string {
		key, err := baton.SecretKey(file)
		if c.is("a secret", err, nil); err != nil {
			return ""
		}
		token, _ := key.SignToken(baton.Claims{More: record{"iat": 1, "exp": 2}})
		return token
	}
	plain, little, big := strings.Repeat("s", 32), strings.Repeat("s\x00", 32), strings.Repeat("\x00s", 32)
	for file, secret := range map[string]string{
		little:                                plain,
		big:                                   plain,
		"\xff\xfe" + little + "\r\x00\n\x00":  plain,
		"\xfe\xff" + big + "\xd8\x3c\xdf\xbc": plain + "\U0001f3bc",
		"\xfe\xff" + big + "\xd8\x3c\r\n":     "\xfe\xff" + big + "\xd8\x3c", // half a character makes it bytes
	} {
		c.equal(fmt.Sprintf("the token of %q", file), sign(file), sign(secret))
	}
}

// brokenRules checks the rules concurrently, because most of them only wait.
func brokenRules(ctx context.Context) []string {
	rules := []func(context.Context, *checker){
		locksReuseConnections, heldIsNotUnavailable, unfinishedRunsAreRecorded, daysAreLocal,
		electorsOutlastErrors, secretsInUTF16, noStateErasesProgress, keysFinishDuringTheWait,
		panicsAndGoexitRelease, handlesOutlastTheirContext, nestedCallsAreNoticed, hungWorkIsLeftBehind,
		cancelledRunsFail, unnoticedEndsDontCount, periodsAreNoKeys, longWaitsForTheOwnProcess,
		outlivedTermsAreReported, jobsWorkAtAnOlderRelay,
		electorsPublishLater, refusedStatesOnlyWarn, errorsNameTheLock, locksShareRenewals,
		readsShareRequests, readsJoinNoEarlierRequest, badNamesFailAlone, lostListsAreRepeated, cancelledReadsLeave,
		tenantsShareNoRequest, roundTrippersSeeEachRead, falseClaimsAreRecorded,
	}
	results, broken := make(chan []string), []string{}
	for _, rule := range rules {
		go func(rule func(context.Context, *checker)) {
			c := &checker{}
			rule(ctx, c)
			results <- c.broken
		}(rule)
	}
	for range rules {
		broken = append(broken, <-results...)
	}
	return broken
}
