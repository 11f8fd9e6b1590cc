package baton

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// docs/internals/server-libraries.md has the rules for attempts and retries.
const (
	// A relay that adds so much to a request's own waiting counts as failed.
	patience, patienceMax = 2 * time.Second, 10 * time.Second
	// A relay needs several round trips to the cluster to take a session over.
	roundTrips = 6
	// A call that is cancelled after so much silence counts against its relay.
	suspect = 250 * time.Millisecond

	never = machine.Never
)

// A route is one goroutine's way through the relays. It stays at a relay while
// that answers, because moving a session costs a write in the cluster.
type route struct {
	client *Client
	tokens *tokens
	isCall bool // a call has an end, unlike a session or a watch
	progress
}

// progress is what a route has learned from its attempts.
type progress struct {
	relay        int32
	roundTrip    time.Duration
	hasSucceeded bool

	// Since the last success:
	failures, timeouts, refusals int
	tokenRefused                 bool

	// Of the last attempt:
	link   *link
	paused bool // this process
}

// An attempt describes one request.
type attempt struct {
	wait     time.Duration // for how long the relay itself may wait
	least    time.Duration // the least patience beyond that
	deadline time.Duration // by now(): when an answer is of no more use
	expects  string        // an answer without this text is no relay's
}

// A link is what the transport tells about an attempt's connection.
type link struct {
	remote atomic.Pointer[string] // known before the TLS handshake, which may hang
	conn   atomic.Pointer[net.Conn]
}

func (l *link) trace(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectDone: func(_, remote string, err error) {
			if err == nil {
				l.remote.CompareAndSwap(nil, &remote)
			}
		},
		GotConn: func(got httptrace.GotConnInfo) {
			remote := fmt.Sprint(got.Conn.RemoteAddr())
			l.remote.Store(&remote)
			l.conn.Store(&got.Conn)
			// The transport closes the connection of an abandoned request. That must
			// drop the unsent bytes, or TCP could deliver a write after later ones.
			if tcp, ok := withoutTLS(got.Conn).(interface{ SetLinger(int) error }); ok {
				tcp.SetLinger(0)
			}
		},
	})
}

func withoutTLS(conn net.Conn) net.Conn {
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

// close ends the connection. With an app's HTTP/2, a timeout ends only the stream.
func (l *link) close() {
	if conn := l.conn.Load(); conn != nil {
		withoutTLS(*conn).Close() // the goodbye of TLS could block
	}
}

func (c *Client) newRoute() *route {
	return &route{
		client: c, tokens: &tokens{client: c},
		progress: progress{link: &link{}, relay: c.relay.Load(), roundTrip: time.Duration(c.roundTrip.Load())},
	}
}

// fork returns a route for a request beside this one's. Any goroutine may call it.
func (r *route) fork() *route {
	other := r.client.newRoute()
	other.tokens = r.tokens
	return other
}

func (r *route) url() string { return r.client.options.Relays[r.relay] }

func (r *route) succeeded() {
	r.client.hasSucceeded.Store(true)
	r.hasSucceeded, r.tokenRefused = true, false
	r.failures, r.timeouts, r.refusals = 0, 0, 0
}

// timedOut makes sure that the retry has a new connection, and more time.
func (r *route) timedOut() {
	r.timeouts++
	r.link.close()
	r.client.Close()
}

// limit returns the attempt's own wait, and the patience on top.
func (r *route) limit(a attempt) time.Duration {
	left := shorter(a.deadline-now()-a.wait, 2*patienceMax)
	seen := shorter(roundTrips*r.roundTrip, patienceMax)
	if r.failures == 0 && r.timeouts == 0 {
		// However short the time is, a move takes longer than a usual answer.
		return a.wait + longer(a.least, shorter(seen, longer(left/3, r.roundTrip*3/2)))
	}
	usual, share := longer(a.least, seen), left/2
	if untried := len(r.client.options.Relays) - r.failures; untried > 2 {
		share = left / time.Duration(untried)
	}
	doubled := math.Ldexp(float64(usual), r.timeouts)
	return a.wait + longer(usual, time.Duration(math.Min(doubled, float64(share))))
}

// deadlineOf returns the context's deadline as a reading of now().
func deadlineOf(ctx context.Context) time.Duration {
	if at, has := ctx.Deadline(); has {
		return now() + shorter(time.Until(at), never/2)
	}
	return never
}

func (r *route) noAnswer(err error) *Error {
	status := "UNKNOWN"
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "dial" {
		status = "UNAVAILABLE"
	}
	return &Error{Status: status, Message: fmt.Sprintf("no answer from %s: %v", r.url(), err)}
}

// begin begins an attempt, and returns its token.
func (r *route) begin(ctx context.Context, a attempt) (string, error) {
	r.link, r.paused = &link{}, false
	return r.tokens.next(ctx, longer(patience, (a.deadline-now())/2))
}

func headerWith(token string) http.Header {
	return http.Header{"Authorization": {"Bearer " + strings.TrimSpace(token)}}
}

// send returns the body of an answer with the code 200, which the caller closes.
func (r *route) send(ctx context.Context, method, path string, header http.Header, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(r.link.trace(ctx), method, r.url()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = header
	answer, err := r.client.options.HTTPClient.Do(request)
	if err != nil {
		return nil, r.noAnswer(err)
	}
	code := answer.StatusCode
	if code == http.StatusOK {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	var refusal struct {
		Error
		Held    bool
		RetryMs int64 `json:"retry_ms"`
	}
	if e := &refusal.Error; json.NewDecoder(answer.Body).Decode(&refusal) == nil && isStatus(e.Status) && e.Message != "" {
		e.Code, e.held = code, refusal.Held
		if code == http.StatusTooManyRequests {
			e.retryAfter = ms(refusal.RetryMs)
		}
		return nil, e
	}
	if code >= 500 || code == 429 {
		return nil, r.noAnswer(errors.New(answer.Status))
	}
	return nil, &Error{Status: "INVALID", Code: code, Message: r.url() + " says " + answer.Status, origin: fromProxy}
}

func isStatus(word string) bool {
	return word != "" && strings.Trim(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") == ""
}

// post makes one attempt. out is a pointer for the answer's JSON, a function that
// decodes the answer, or nil.
func (r *route) post(ctx context.Context, path string, body fields, a attempt, out any) error {
	token, err := r.begin(ctx, a)
	if err != nil {
		return err
	}
	return r.postWith(ctx, token, path, body, a, out)
}

// postWith is post for an attempt that has its token.
func (r *route) postWith(ctx context.Context, token, path string, body fields, a attempt, out any) error {
	text, err := marshal(body)
	if err != nil {
		return err
	}
	header := headerWith(token)
	header.Set("Content-Type", "application/json")
	sent, limit := now(), r.limit(a)
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	text, err = r.fetch(limited, path, header, text)
	took := now() - sent
	r.paused = took > limit*3/2
	if err != nil {
		if limited.Err() != nil && ctx.Err() == nil {
			r.timedOut()
		} else if ctx.Err() != nil && r.isCall && took > a.wait+suspect {
			// Otherwise callers with short timeouts would stay at a silent relay.
			r.client.leave(r.relay, r.link)
		}
		return err
	}
	if !bytes.Contains(text, []byte(a.expects)) {
		return r.noAnswer(errors.New("the body is no relay's"))
	}
	if decode, ok := out.(func([]byte) error); ok {
		err = decode(text)
	} else if out != nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return r.noAnswer(err)
	}
	// A wait that news has ended tells nothing about the round trip.
	if took >= a.wait && !r.paused {
		r.roundTrip = (r.roundTrip + took - a.wait) / 2
		r.client.roundTrip.Store(int64(r.roundTrip))
	}
	r.succeeded()
	return nil
}

func (r *route) fetch(ctx context.Context, path string, header http.Header, body []byte) ([]byte, error) {
	answer, err := r.send(ctx, "POST", path, header, body)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	var text bytes.Buffer // it grows in fewer steps than that of io.ReadAll
	if _, err := text.ReadFrom(answer); err != nil {
		return nil, r.noAnswer(err)
	}
	return text.Bytes(), nil
}

// retry prepares the next attempt, or returns the error that forbids one.
func (r *route) retry(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !r.outlasts(asError(err)) {
		return shown(err)
	}
	r.moveOn(ctx, err)
	return ctx.Err()
}

// outlasts reports whether to retry. Until the client's first success, an error
// may mean a wrong URL or token.
func (r *route) outlasts(e *Error) bool {
	c := r.client
	awaitsToken := c.hasSucceeded.Load() && !r.isCall && c.options.TokenFunc != nil
	var passing bool
	switch {
	case e.origin == fromTokenFunc:
		return awaitsToken || e.cause == nil
	case e.Code == 401 && !r.tokenRefused:
		return true
	case e.origin == fromProxy:
		passing = r.hasSucceeded || c.hasSucceeded.Load() && e.passes()
	case e.Code == 401:
		passing = awaitsToken
	default:
		return e.passes()
	}
	r.refusals++
	return passing || r.refusals < len(c.options.Relays)
}

// moveOn takes the next relay, and pauses once all of them have failed.
func (r *route) moveOn(ctx context.Context, err error) {
	c, e := r.client, asError(err)
	if e.Code == 401 {
		r.tokens.discard()
		if !r.tokenRefused {
			r.tokenRefused = true // it may have expired on its way
			return
		}
	}
	if e.retryAfter > 0 {
		// All relays share the namespace's rate limit, so stay at this relay.
		c.report(err)
		sleep(ctx, e.retryAfter+jittered(e.retryAfter/2))
		return
	}
	if r.paused {
		return // the timeout says nothing about the relay
	}
	c.report(shown(err))
	if e.origin != fromTokenFunc {
		r.relay = c.leave(r.relay, r.link)
	}
	if r.failures++; r.failures >= len(c.options.Relays) || e.origin == fromTokenFunc {
		pause := shorter(time.Duration(r.failures)*50*time.Millisecond, 500*time.Millisecond)
		sleep(ctx, jittered(pause))
	}
}
