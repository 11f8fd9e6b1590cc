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
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// A relay that adds this much to a request's own waiting counts as failed.
const patience = 2 * time.Second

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
	closer  closer
}

// New returns a client. It connects at its first call.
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
			// Each call of Lead keeps a connection.
			Transport:     &http.Transport{MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
	}
	return &Client{options: o}, nil
}

// Close closes the idle connections. Contexts end the calls.
func (c *Client) Close() { c.options.HTTPClient.CloseIdleConnections() }

func (c *Client) report(err error) {
	if c.options.OnError != nil {
		c.options.OnError(err)
	} else if due(&c.quiet, 10*time.Second) {
		log.Print(err)
	}
}

// due is true for one caller in each interval. next is a reading of now().
func due(next *atomic.Int64, interval time.Duration) bool {
	at, was := now(), next.Load()
	return int64(at) >= was && next.CompareAndSwap(was, int64(at+interval))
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
func (e *Error) passes() bool {
	return e.Code == 0 || e.Code == 503 || e.Code == 429 && e.Status == "BUSY"
}

// asError gives the code -1 to nil, and to errors that come from no relay.
func asError(err error) *Error {
	e := &Error{Code: -1}
	errors.As(err, &e)
	return e
}

// A route is one goroutine's way through the relays. It stays at a relay while
// that answers, because moving a session costs a write in the cluster.
type route struct {
	client   *Client
	relay    int32
	failures int  // in a row
	refused  bool // a token, since the last success
	paused   bool // this process, during the last attempt
}

func (c *Client) newRoute() *route { return &route{client: c, relay: c.relay.Load()} }

func (r *route) url() string { return r.client.options.Relays[r.relay] }

func (r *route) succeeded() { r.failures, r.refused = 0, false }

func (r *route) noAnswer(err error) *Error {
	status := "UNKNOWN"
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "dial" {
		status = "UNAVAILABLE"
	}
	return &Error{Status: status, Message: fmt.Sprintf("no answer from %s: %v", r.url(), err)}
}

// begin returns the body of an answer with the code 200, which the caller closes.
func (r *route) begin(ctx context.Context, method, path string, header http.Header, body []byte) (io.ReadCloser, error) {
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
		return nil, r.noAnswer(err)
	}
	code := answer.StatusCode
	if code == http.StatusOK {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	if e := (&Error{Code: code}); json.NewDecoder(answer.Body).Decode(e) == nil && e.Status != "" {
		return nil, e
	}
	if code >= 500 || code == 429 { // from a proxy
		return nil, r.noAnswer(errors.New(answer.Status))
	}
	return nil, &Error{Status: "INVALID", Code: code, Message: r.url() + " says " + answer.Status}
}

// post makes one attempt. With a nil out, it doesn't decode the answer.
func (r *route) post(ctx context.Context, path string, body fields, limit time.Duration, out any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	defer func(sent time.Duration) { r.paused = now()-sent > limit*3/2 }(now())
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answer, err := r.begin(ctx, "POST", path, http.Header{"Content-Type": {"application/json"}}, text)
	if err != nil {
		return err
	}
	defer answer.Close()
	if text, err = io.ReadAll(answer); err == nil && out != nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return r.noAnswer(err)
	}
	r.succeeded()
	return nil
}

// retry prepares the next attempt, or returns the error that forbids one.
func (r *route) retry(ctx context.Context, err error) error {
	switch e := asError(err); {
	case ctx.Err() != nil:
	case e.Code == 401 && !r.refused:
		r.refused = true // the token may have expired on its way
	case e.passes():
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
	c, n := r.client, len(r.client.options.Relays)
	c.report(err)
	c.relay.CompareAndSwap(r.relay, (r.relay+1)%int32(n))
	r.relay = c.relay.Load()
	if r.failures++; r.failures >= n {
		pause := shorter(time.Duration(r.failures)*50*time.Millisecond, 500*time.Millisecond)
		sleep(ctx, pause/2+time.Duration(time.Now().UnixNano())%(pause/2))
	}
}

// call repeats a request until it is answered, or the timeout is over. The
// relay itself may need the time wait.
func (c *Client) call(ctx context.Context, path string, body fields, wait, timeout time.Duration, out any) error {
	r, deadline := c.newRoute(), now()+wait+timeout
	for unknown := false; ; {
		err := r.post(ctx, path, body, wait+patience, out)
		if err == nil {
			return nil
		}
		if final := r.retry(ctx, err); final != nil {
			return final
		}
		if e := asError(err); unknown || e.Status == "UNKNOWN" {
			unknown, e.Status = true, "UNKNOWN" // an earlier attempt may have taken effect
		}
		if now() >= deadline {
			return err
		}
	}
}

func ask[T any](ctx context.Context, c *Client, path string, body fields, wait time.Duration) (out T, err error) {
	err = c.call(ctx, path, body, wait, c.options.Timeout, &out)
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

// payloadOf joins the two forms of a value, of which an answer has at most one.
func payloadOf(text json.RawMessage, raw []byte) Payload { return append(Payload(text), raw...) }

func newID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err)
	}
	return fmt.Sprintf("%x", id)
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}
