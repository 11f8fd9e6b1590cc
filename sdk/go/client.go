// Package baton coordinates the replicas of your app. It can run a job once, take
// a distributed lock, elect a leader, share partitions among workers, and send
// messages to your users' browser tabs.
//
// A Client is safe for concurrent use. It retries a failed request at the next
// relay, and gives each write an ID so that a retry never applies it twice.
package baton

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A busy relay must not get a new connection for each of its refusals.
const reconnectEvery = time.Second

// Options configure a Client.
type Options struct {
	// Relays are URLs, tried in order. Default: the comma-separated list in
	// $BATON_RELAYS.
	Relays []string
	// Token needs the baton:backend permission. Default: $BATON_BACKEND_TOKEN.
	Token string
	// TokenFunc returns a token, and is used instead of Token. It is called in a
	// separate goroutine for every request, so it should cache its result.
	TokenFunc func(context.Context) (string, error)
	// Timeout is how long a call keeps retrying. Default: 10 s.
	Timeout time.Duration
	// HTTPClient is your own client, for example with your own CA. It must not
	// have a Timeout, because some requests are long polls.
	HTTPClient *http.Client
	// OnError receives warnings, and errors that the client handles by itself. By
	// default, the standard logger gets every warning, and at most one other
	// error every 10 s.
	OnError func(error)
}

// Client is a client for one Baton namespace.
type Client struct {
	options  Options
	relay    atomic.Int32 // where new requests begin
	quiet    atomic.Int64 // the log's next line waits for this reading of now()
	warnings recentWarnings

	account    any // equal for clients that are known to use the same namespace
	alarms     alarms
	lockTokens tokens // locks share their requests, and so their last token
	opens      gate
	reads      combiner
	renewer    renewer
	closer     closer

	dialer       *dialer // nil if the app's HTTPClient has its own
	prefetched   sync.Once
	reconnect    atomic.Int64 // by now(): when a refusal may close the idle connections
	roundTrip    atomic.Int64 // the latest estimate of any route
	hasSucceeded atomic.Bool  // so the URLs and the token were right
}

// New creates a client, which connects when you make the first call.
func New(o Options) (*Client, error) {
	if len(o.Relays) == 0 {
		o.Relays = strings.Split(os.Getenv("BATON_RELAYS"), ",")
	}
	o.Relays = append([]string{}, o.Relays...)
	for i, relay := range o.Relays {
		o.Relays[i] = strings.TrimRight(strings.TrimSpace(relay), "/")
		if scheme, _, ok := strings.Cut(o.Relays[i], "://"); !ok || scheme != "http" && scheme != "https" {
			return nil, fmt.Errorf("baton: expected http(s) URLs in Relays or BATON_RELAYS, not %q", relay)
		}
	}
	if o.Token == "" {
		o.Token = os.Getenv("BATON_BACKEND_TOKEN")
	}
	if o.TokenFunc == nil && o.Token == "" {
		return nil, errors.New("baton: expected a token in Token or BATON_BACKEND_TOKEN")
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	c := &Client{options: o, opens: newGate()}
	if c.account = c; o.TokenFunc == nil {
		c.account = fmt.Sprint(o.Relays, o.Token)
	}
	c.lockTokens.client = c
	c.reads.lanes = map[readKey]*readLane{}
	c.renewer = renewer{alarms: &c.alarms, lanes: map[laneKey]*lane{}}
	c.closer = closer{spareAlarm: alarm{ring: c.keepSpare}, alone: newGate()}
	c.options.HTTPClient, c.dialer = withDialer(o.HTTPClient)
	return c, nil
}

// Close closes the idle connections. To stop running calls, cancel their
// contexts.
func (c *Client) Close() { c.options.HTTPClient.CloseIdleConnections() }

// prefetch looks up all relays, because a holder that must change relays has no
// time for a slow look-up.
func (c *Client) prefetch() {
	for _, relay := range c.options.Relays {
		if parsed, err := url.Parse(relay); err == nil && c.dialer != nil {
			c.dialer.refresh(parsed.Hostname())
		}
	}
}

// leave returns the relay to try after this one has failed. Its URL may stand
// for several relays, of which only a new connection reaches another.
func (c *Client) leave(relay int32, failed *link) int32 {
	if remote := failed.remote.Load(); remote != nil && c.dialer != nil {
		c.dialer.avoid(*remote)
	}
	if due(&c.reconnect, reconnectEvery) {
		c.Close()
	}
	c.relay.CompareAndSwap(relay, (relay+1)%int32(len(c.options.Relays)))
	return c.relay.Load()
}

// due is true for one caller in each interval. next is a reading of now().
func due(next *atomic.Int64, interval time.Duration) bool {
	at, was := now(), next.Load()
	return int64(at) >= was && next.CompareAndSwap(was, int64(at+interval))
}

// fields are a request's body.
type fields map[string]any

// with adds the values that aren't zero.
func (f fields) with(optional fields) fields {
	for name, value := range optional {
		switch value {
		case "", false, 0, int64(0), uint64(0), (*uint64)(nil), (*int)(nil):
		default:
			f[name] = value
		}
	}
	return f
}

// carrying adds an app's value: bytes as they are, and all else as JSON.
func (f fields) carrying(name string, value any) fields {
	switch raw := value.(type) {
	case []byte, Payload:
		f[name+"_base64"] = raw
	default:
		f[name] = value
	}
	return f
}

// errorText shortens an error of the app's work for operators' tables.
func errorText(err error) string { return fmt.Sprintf("%.200s", err.Error()) }

var hostname, _ = os.Hostname()

func processName() string { return fmt.Sprintf("%s-%d", hostname, os.Getpid()) }

func newID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err)
	}
	return fmt.Sprintf("%x", id)
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func longer(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}

func sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}
