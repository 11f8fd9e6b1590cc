// More rules for go_rules.go: concurrent reads share requests, and no call
// notices that.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	baton "baton.example/baton.git/sdk/go"
)

const callers = 64

// viaProxy returns a client behind a proxy. That calls hook between the relay's
// answer and its delivery. If hook returns an error, the client gets 502.
func viaProxy(o baton.Options, hook func(request string) error) (own *baton.Client, end func()) {
	relay, _ := url.Parse(strings.Split(os.Getenv("BATON_RELAYS"), ",")[0])
	upstream := &http.Transport{MaxIdleConnsPerHost: callers}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(request))
		proxy := httputil.NewSingleHostReverseProxy(relay)
		proxy.Transport, proxy.ErrorLog = upstream, log.New(io.Discard, "", 0)
		proxy.ModifyResponse = func(*http.Response) error { return hook(string(request)) }
		proxy.ServeHTTP(w, r)
	}))
	o.Relays, o.Timeout, o.OnError = []string{server.URL}, time.Minute, func(error) {}
	own = newClient(o)
	return own, func() {
		own.Close()
		server.Close()
		upstream.CloseIdleConnections()
	}
}

// inList reports whether a request is a list with all these users.
func inList(request string, users ...string) bool {
	for _, user := range users {
		if !strings.Contains(request, `"`+user+`"`) {
			return false
		}
	}
	return strings.Contains(request, `"users"`)
}

// atOnce makes concurrent calls, and waits for them.
func (c *checker) atOnce(call func(i int, c *checker)) {
	results := make(chan []string)
	for i := 0; i < callers; i++ {
		go func(i int) {
			own := &checker{}
			call(i, own)
			results <- own.broken
		}(i)
	}
	for i := 0; i < callers; i++ {
		c.broken = append(c.broken, <-results...)
	}
}

// together repeats atOnce until shared is true, because the scheduler decides
// which calls share a request.
func (c *checker) together(what string, shared func() bool, call func(i int, c *checker)) {
	c.eventually(what, func() bool {
		c.atOnce(call)
		return len(c.broken) > 0 || shared()
	})
}

func userOf(prefix string, i int) baton.Scope { return baton.Scope{User: fmt.Sprint(prefix, i)} }

func mustAcquire(ctx context.Context, name string, o baton.LeadOptions) *baton.Lock {
	lock, err := client.Acquire(ctx, name, o)
	if err != nil {
		panic(err)
	}
	return lock
}

func readsShareRequests(ctx context.Context, c *checker) {
	var requests atomic.Int32
	own, end := viaProxy(baton.Options{}, func(string) error { requests.Add(1); return nil })
	defer end()
	ofRole := lasting
	ofRole.Role = "sync"
	locks := []*baton.Lock{
		mustAcquire(ctx, "go-read0", lasting), mustAcquire(ctx, "go-read1", lasting), mustAcquire(ctx, "go-read0", ofRole),
	}
	scopes := []baton.Scope{userOf("go-read", 0), userOf("go-read", 1), baton.RoleScope(userOf("go-read", 0), "sync")}
	few := func() bool { return requests.Swap(0) <= callers/4 }
	c.together("leaders share requests", few, func(i int, c *checker) {
		leader, err := own.Leader(ctx, scopes[i%3], baton.Linearizable)
		c.equal("a leader", []any{leader.User, leader.Epoch, err}, []any{scopes[i%3].User, locks[i%3].Epoch, nil})
		if leader.Holder != nil {
			c.equal("another call has changed the holder", leader.Holder.Tab == "changed", false)
			leader.Holder.Tab = "changed"
		}
	})
	c.together("true claims share requests", few, func(i int, c *checker) {
		valid, err := own.Verify(ctx, scopes[i%3], locks[i%3].Epoch)
		c.equal("a true claim", []any{valid, err}, []any{true, nil})
	})
	for _, lock := range locks {
		c.is("a release", lock.Release(), nil)
	}
}

func readsJoinNoEarlierRequest(ctx context.Context, c *checker) {
	var isHeld atomic.Bool
	held, resume := make(chan struct{}), make(chan struct{})
	own, end := viaProxy(baton.Options{}, func(request string) error {
		if inList(request) && !isHeld.Swap(true) {
			close(held)
			<-resume
		}
		return nil
	})
	defer end()
	scope := baton.Scope{User: "go-fresh"}
	c.together("a list is held", isHeld.Load, func(int, *checker) {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			own.Leader(ctx, scope, baton.Linearizable)
		}()
		select {
		case <-ended:
		case <-held:
		}
	})
	lock := mustAcquire(ctx, scope.User, lasting)
	c.atOnce(func(_ int, c *checker) {
		leader, err := own.Leader(ctx, scope, baton.Linearizable)
		c.equal("a later read", []any{leader.Epoch, err}, []any{lock.Epoch, nil})
	})
	close(resume)
	c.is("a release", lock.Release(), nil)
}

func badNamesFailAlone(ctx context.Context, c *checker) {
	var shared atomic.Bool
	own, end := viaProxy(baton.Options{}, func(request string) error {
		shared.CompareAndSwap(false, inList(request, "go/30", "go-name31"))
		return nil
	})
	defer end()
	_, alone := own.Leader(ctx, userOf("go/", 30), baton.Linearizable)
	c.equal("a bad name", statusOf(alone), "INVALID")
	c.together("a list has a bad name", shared.Load, func(i int, c *checker) {
		if i == 30 {
			_, err := own.Leader(ctx, userOf("go/", i), baton.Linearizable)
			c.equal("its error", err, alone)
		} else {
			leader, err := own.Leader(ctx, userOf("go-name", i), baton.Linearizable)
			c.equal("a good name", []any{leader.User, err}, []any{userOf("go-name", i).User, nil})
		}
	})
}

func lostListsAreRepeated(ctx context.Context, c *checker) {
	var isLost atomic.Bool
	own, end := viaProxy(baton.Options{}, func(request string) error {
		if !inList(request) {
			return nil
		}
		isLost.Store(true)
		return errors.New("lost")
	})
	defer end()
	c.together("a list is lost", isLost.Load, func(i int, c *checker) {
		leader, err := own.Leader(ctx, userOf("go-lost", i), baton.Stale)
		c.equal("a retry", []any{leader.User, err}, []any{userOf("go-lost", i).User, nil})
	})
}

// All calls of a list leave, except for its last. That includes the call that
// began the list.
func cancelledReadsLeave(ctx context.Context, c *checker) {
	type call struct {
		cancel context.CancelFunc
		ended  chan error
	}
	var calls sync.Map // by user
	var shared atomic.Bool
	own, end := viaProxy(baton.Options{}, func(request string) error {
		if words := strings.Split(request, `"`); inList(request) {
			haveLeft := true
			for i := 3; i < len(words)-2; i += 2 {
				one, _ := calls.Load(words[i])
				one.(call).cancel()
				haveLeft = <-one.(call).ended == context.Canceled && haveLeft
			}
			shared.CompareAndSwap(false, haveLeft)
		}
		return nil
	})
	defer end()
	c.together("calls leave a list", shared.Load, func(i int, c *checker) {
		scope, ended := userOf("go-leave", i), make(chan error, 1)
		defer close(ended)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		calls.Store(scope.User, call{cancel, ended})
		leader, err := own.Leader(ctx, scope, baton.Linearizable)
		if ended <- err; err == nil || err != ctx.Err() {
			c.equal("another call", []any{leader.User, err}, []any{scope.User, nil})
		}
	})
}

type tenantKey struct{}

func tenantsShareNoRequest(ctx context.Context, c *checker) {
	var shared atomic.Bool
	token := func(ctx context.Context) (string, error) { return ctx.Value(tenantKey{}).(string), nil }
	own, end := viaProxy(baton.Options{TokenFunc: token}, func(request string) error {
		shared.CompareAndSwap(false, inList(request))
		return nil
	})
	defer end()
	tokens, statuses := []string{os.Getenv("BATON_BACKEND_TOKEN"), "forged"}, []any{nil, "NOT_ALLOWED"}
	c.together("equal tokens share a request", shared.Load, func(i int, c *checker) {
		_, err := own.Leader(context.WithValue(ctx, tenantKey{}, tokens[i%2]), userOf("go-tenant", i), baton.Linearizable)
		c.equal("a tenant's call", statusOf(err), statuses[i%2])
	})
}

// An app's RoundTripper may choose the tenant by a request's context.
func roundTrippersSeeEachRead(ctx context.Context, c *checker) {
	var seen sync.Map
	own := newClient(baton.Options{HTTPClient: &http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
		seen.Store(r.Context().Value(tenantKey{}), true)
		return http.DefaultTransport.RoundTrip(r)
	})}})
	c.atOnce(func(i int, c *checker) {
		_, err := own.Leader(context.WithValue(ctx, tenantKey{}, i), userOf("go-seen", i), baton.Linearizable)
		_, isSeen := seen.Load(i)
		c.equal("a call's context", []any{isSeen, err}, []any{true, nil})
	})
}

// The cluster limits the records of one scope, so each round has a new user.
func falseClaimsAreRecorded(ctx context.Context, c *checker) {
	var listed sync.Map // the users that were in a list
	own, end := viaProxy(baton.Options{}, func(request string) error {
		for _, word := range strings.Split(request, `"`) {
			if inList(request) {
				listed.Store(word, true)
			}
		}
		return nil
	})
	defer end()
	round, recorded := 0, errors.New("recorded")
	c.eventually("a list has a false claim", func() bool {
		round++
		scope := userOf("go-claim", round)
		lock := mustAcquire(ctx, scope.User, lasting)
		defer lock.Release()
		claim := func(i int, c *checker) {
			if i != callers/2 {
				own.Leader(ctx, userOf("go-other", i), baton.Linearizable)
				return
			}
			valid, err := own.Verify(ctx, scope, lock.Epoch+1)
			c.equal("a false claim", []any{valid, err}, []any{false, nil})
		}
		c.is("the watch", client.Watch(ctx, baton.WatchOptions{Users: []string{scope.User}}, func(e baton.Event) error {
			if e.Type == "synced" {
				c.atOnce(claim)
			} else if e.Type == "false_claim" && e.Epoch == lock.Epoch+1 {
				return recorded
			}
			return nil
		}), recorded)
		_, wasListed := listed.Load(scope.User)
		return wasListed
	})
}
