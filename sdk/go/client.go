// Package baton lets a server lead, ask who leads, watch changes, and reach
// its users' pages, through the HTTP API of Baton's relays.
//
// A Client is safe for concurrent use. It repeats a failed request at the next
// relay, and gives each write an id, so that the write takes effect once.
package baton

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// A relay that adds this much to a request's own waiting counts as failed.
	patience = 2 * time.Second
	// Each call of Lead keeps a connection, and needs another one to close.
	idleConnectionsMax = 1024
)

// Options configure a Client.
type Options struct {
	// Relays are tried in this order. Default: $BATON_RELAYS, with commas.
	Relays []string
	// Token has the permission baton:backend. Default: $BATON_BACKEND_TOKEN.
	Token string
	// TokenFunc replaces Token. It is called for each request.
	TokenFunc func(context.Context) (string, error)
	// Timeout is the time after which a call begins no retry. Default: 10 s.
	Timeout time.Duration
	// HTTPClient must have no Timeout, because some requests wait.
	HTTPClient *http.Client
	// OnError gets the errors that the client handles by itself. Default: the
	// standard logger, at most once in 10 s.
	OnError func(error)
}

// Client talks to the relays of one namespace.
type Client struct {
	options Options
	relay   atomic.Int32 // where new requests begin
	quiet   atomic.Int64 // the log's next line waits for this reading of now()
	closes  []closeQueue // by relay
}

// New returns a client. It connects at its first call.
func New(o Options) (*Client, error) {
	relays := o.Relays
	if len(relays) == 0 {
		relays = strings.Split(os.Getenv("BATON_RELAYS"), ",")
	}
	o.Relays = nil
	for _, relay := range relays {
		u, err := url.Parse(strings.TrimSpace(relay))
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("baton: expected http(s) URLs in Relays or BATON_RELAYS, not %q", relay)
		}
		o.Relays = append(o.Relays, strings.TrimRight(u.String(), "/"))
	}
	if o.Token == "" {
		o.Token = os.Getenv("BATON_BACKEND_TOKEN")
	}
	if o.TokenFunc == nil {
		if o.Token == "" {
			return nil, errors.New("baton: expected a token in Token or BATON_BACKEND_TOKEN")
		}
		o.TokenFunc = func(context.Context) (string, error) { return o.Token, nil }
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.HTTPClient == nil {
		o.HTTPClient = &http.Client{
			Transport: &http.Transport{
				MaxIdleConnsPerHost: idleConnectionsMax,
				IdleConnTimeout:     time.Minute,
			},
			CheckRedirect: func(*http.Request, []*http.Request) error {
				return http.ErrUseLastResponse
			},
		}
	}
	return &Client{options: o, closes: make([]closeQueue, len(o.Relays))}, nil
}

// Close closes the idle connections. Contexts end the calls.
func (c *Client) Close() { c.options.HTTPClient.CloseIdleConnections() }

func (c *Client) report(err error) {
	if c.options.OnError != nil {
		c.options.OnError(err)
		return
	}
	at, quiet := now(), c.quiet.Load()
	if int64(at) >= quiet && c.quiet.CompareAndSwap(quiet, int64(at+10*time.Second)) {
		log.Print(err)
	}
}

// Error is a relay's refusal, or the lack of an answer.
type Error struct {
	// Status is a word such as CONFLICT. After UNKNOWN, the call may have
	// taken effect.
	Status  string `json:"error"`
	Message string `json:"message"`
	// Code is the HTTP status, or 0 if no relay answered.
	Code int `json:"code"`
	// Revision is the key's current revision after a CONFLICT.
	Revision uint64 `json:"revision"`
}

func (e *Error) Error() string { return "baton: " + e.Status + ": " + e.Message }

// passes reports whether a repeat can succeed.
func passes(err error) bool {
	var e *Error
	return errors.As(err, &e) &&
		(e.Code == 0 || e.Code == 503 || e.Code == 429 && e.Status == "BUSY")
}

// codeOf returns the HTTP status of an error, or 0.
func codeOf(err error) int {
	e := &Error{}
	errors.As(err, &e)
	return e.Code
}

func noAnswer(relay string, err error) *Error {
	status := "UNKNOWN"
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		status = "UNAVAILABLE"
	}
	return &Error{Status: status, Message: fmt.Sprintf("no answer from %s: %v", relay, err)}
}

// refusal reads an error, which may also come from a proxy.
func refusal(relay string, answer *http.Response) *Error {
	e := &Error{Code: answer.StatusCode}
	if json.NewDecoder(answer.Body).Decode(e) == nil && e.Status != "" {
		return e
	}
	if answer.StatusCode >= 500 || answer.StatusCode == 429 {
		return noAnswer(relay, errors.New(answer.Status))
	}
	return &Error{Status: "INVALID", Code: answer.StatusCode, Message: relay + " says " + answer.Status}
}

// A route is one caller's way through the relays. It stays at a relay while
// that answers, because moving a session costs a write in the cluster.
type route struct {
	client   *Client
	relay    atomic.Int32
	failures int  // in a row
	refused  bool // a token, since the last success
	paused   bool // this process, during the last attempt
}

func (c *Client) newRoute(relay int32) *route {
	r := &route{client: c}
	r.relay.Store(relay)
	return r
}

func (r *route) url() string { return r.client.options.Relays[r.relay.Load()] }

func (r *route) succeeded() { r.failures, r.refused = 0, false }

// begin returns an answer with the code 200, whose body the caller closes.
func (r *route) begin(ctx context.Context, method, path string, header http.Header, body []byte) (*http.Response, error) {
	token, err := r.client.options.TokenFunc(ctx)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, r.url()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = header
	header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	answer, err := r.client.options.HTTPClient.Do(request)
	if err != nil {
		return nil, noAnswer(r.url(), err)
	}
	if answer.StatusCode != http.StatusOK {
		defer answer.Body.Close()
		return nil, refusal(r.url(), answer)
	}
	return answer, nil
}

// post makes one attempt. With a nil out, it doesn't decode the answer.
func (r *route) post(ctx context.Context, path string, body fields, limit time.Duration, out any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	sent := now()
	defer func() { r.paused = now()-sent > limit*3/2 }()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answer, err := r.begin(ctx, "POST", path, http.Header{"Content-Type": {"application/json"}}, text)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if text, err = io.ReadAll(answer.Body); err == nil && out != nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return noAnswer(r.url(), err)
	}
	r.succeeded()
	return nil
}

// retry prepares the next attempt, or returns the error that forbids one.
func (r *route) retry(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case codeOf(err) == 401 && !r.refused:
		r.refused = true // the token may have expired on its way
	case passes(err):
		r.moveOn(ctx, err)
	default:
		return err
	}
	return ctx.Err()
}

// moveOn takes the next relay, and pauses once all of them have failed.
func (r *route) moveOn(ctx context.Context, err error) {
	if r.paused {
		return // the timeout says nothing about the relay
	}
	c := r.client
	c.report(err)
	failed, n := r.relay.Load(), len(c.options.Relays)
	c.relay.CompareAndSwap(failed, (failed+1)%int32(n))
	r.relay.Store(c.relay.Load())
	if r.failures++; r.failures >= n {
		pause := shorter(time.Duration(r.failures)*50*time.Millisecond, 500*time.Millisecond)
		sleep(ctx, pause/2+time.Duration(time.Now().UnixNano())%(pause/2))
	}
}

// call repeats a request until it is answered, or the time is over.
func (r *route) call(ctx context.Context, path string, body fields, limit, timeout time.Duration, out any) error {
	deadline := now() + timeout
	unknown := false
	for {
		err := r.post(ctx, path, body, limit, out)
		if err == nil {
			return nil
		}
		var e *Error
		unknown = unknown || errors.As(err, &e) && e.Status == "UNKNOWN"
		if final := r.retry(ctx, err); final != nil {
			return final
		}
		if now() >= deadline {
			if unknown && errors.As(err, &e) {
				e.Status = "UNKNOWN"
			}
			return err
		}
	}
}

// ask makes a call for which the relay itself may need the time wait.
func ask[T any](ctx context.Context, c *Client, path string, body fields, wait time.Duration) (T, error) {
	var out T
	err := c.newRoute(c.relay.Load()).call(ctx, path, body, wait+patience, wait+c.options.Timeout, &out)
	return out, err
}

// fields are a request's body.
type fields map[string]any

// with adds the values that aren't zero.
func (f fields) with(optional fields) fields {
	for name, value := range optional {
		switch value {
		case "", false, 0, int64(0), uint64(0), (*uint64)(nil):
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

// Payload is an app's value as Baton has it: JSON, or any bytes.
type Payload []byte

// Decode reads the payload as JSON. An empty one leaves v unchanged.
func (p Payload) Decode(v any) error {
	if len(p) == 0 {
		return nil
	}
	return json.Unmarshal(p, v)
}

func payloadOf(text json.RawMessage, raw []byte) Payload {
	if raw != nil {
		return raw
	}
	return Payload(text)
}

func newID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err)
	}
	return hex.EncodeToString(id[:])
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
