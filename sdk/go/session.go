package baton

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	sessionsPath       = "/v1/sessions"
	defaultTTL         = 8 * time.Second
	defaultStopTimeout = 5 * time.Minute
	// One late answer may be due to a pause or an election.
	lateAnswersMax = 2
)

// role is what a relay says about one session, or about one of its partitions.
type role struct {
	Session, Error, Seen string
	Slot, Partition      int
	Leads, Crowded       bool
	Epoch                uint64
	LeadsMs              int64  `json:"leads_ms"`
	YieldMs              int64  `json:"yield_ms"`
	EndReason            string `json:"end_reason"`
	State                json.RawMessage
	StateBase64          []byte `json:"state_base64"`
	StateBytes           int    `json:"state_bytes"`
	Sessions, Partitions []role
}

func (r *role) state() Payload { return payloadOf(r.State, r.StateBase64) }

// session has what Lead and LeadPartitions share.
type session struct {
	*route
	group, pool   string
	roleName      string
	inRoom        bool
	slots         int
	hasPartitions bool
	// The fields of an open. The session also works without the defaults.
	opening, defaults fields
	// The session's TTL is a quarter longer than the caller's, and a renewal
	// waits for a tenth of it. So the right never falls below the caller's TTL.
	ttl, wait, patience time.Duration
	sequence            atomic.Uint64 // of the last save or publish
	lateAnswers         int           // since the last prompt answer
}

func checkTimes(ttl, stopTimeout time.Duration) error {
	if ttl != 0 && (ttl < time.Second || ttl > 240*time.Second) {
		return fmt.Errorf("baton: expected a TTL of 1 to 240 s, not %v", ttl)
	}
	if stopTimeout != 0 && (stopTimeout < time.Millisecond || stopTimeout > 24*time.Hour) {
		return fmt.Errorf("baton: expected a StopTimeout of 1 ms to 24 h, not %v", stopTimeout)
	}
	return nil
}

func (c *Client) newSession(group string, ttl, stopTimeout time.Duration, options fields) (*session, error) {
	if err := checkTimes(ttl, stopTimeout); err != nil {
		return nil, err
	}
	if ttl == 0 {
		ttl = defaultTTL
	}
	s := &session{route: c.newRoute(), group: group, ttl: ttl * 5 / 4}
	s.wait, s.patience = s.ttl/10, shorter(s.ttl/10+time.Second/2, patience)
	s.opening = fields{"op": "open", "user": group, "id": newID(), "long_right": true}
	s.opening.with(options).with(fields{"ttl_ms": s.ttl.Milliseconds(), "stop_ms": stopTimeout.Milliseconds()})
	s.defaults = fields{"stop_ms": defaultStopTimeout.Milliseconds()}
	c.prefetched.Do(c.prefetch)
	return s, nil
}

// post makes one attempt, and notes its latency. A right must last for two
// requests: its own, and the next renewal.
func (s *session) post(ctx context.Context, path string, body fields, a attempt, out any) error {
	sent := now()
	if err := s.route.post(ctx, path, body, a, out); err != nil {
		return err
	}
	if took := now() - sent; took < s.ttl/3 {
		s.lateAnswers = 0
	} else if took > s.ttl/2 {
		s.lateAnswers++
		message := fmt.Sprintf("an answer took %d ms, too long to lead without interruption: raise the TTL", took.Milliseconds())
		s.client.report(&Error{Status: "UNAVAILABLE", Message: message})
	}
	return nil
}

// isTooSlow reports whether answers take too long to renew a right before it expires.
func (s *session) isTooSlow() bool { return s.lateAnswers >= lateAnswersMax }

// open makes one attempt. Only its answer tells which sessions to close, so no
// context can end it. Relays of 0.4.0 refuse the defaults, and get a repeat without.
func (s *session) open(a attempt, out any) error {
	body := fields{}.with(s.defaults)
	for name, value := range s.opening {
		body[name] = value
	}
	err := s.post(context.Background(), sessionsPath, body, a, out)
	if asError(err).hasCode(400) {
		err = s.post(context.Background(), sessionsPath, s.opening, a, out)
	}
	return err
}

// attempt describes a request that may wait. A deadline that has passed, such as
// the end of a former right, is none.
func (s *session) attempt(wait, deadline time.Duration) attempt {
	if deadline <= now() {
		deadline = never
	}
	return attempt{wait: wait, least: s.patience, deadline: deadline, expects: `"session`} // or "sessions"
}

// rightUntil leaves a margin for late timers.
func (s *session) rightUntil(sent time.Duration, r *role) time.Duration {
	return sent + time.Duration(r.LeadsMs)*time.Millisecond - s.ttl/100
}

// pauseTime spaces the requests that a relay doesn't let wait.
func (s *session) pauseTime() time.Duration { return shorter(s.wait, time.Second) }

// close returns only a refusal, which it also reports. Without an answer, the sessions expire.
func (s *session) close(body fields) error {
	c := s.client
	body["op"] = "close"
	var answer struct {
		StatesLost int `json:"states_lost"`
	}
	err := s.fork().call(context.Background(), sessionsPath, body, 0, shorter(s.ttl, c.options.Timeout), &answer)
	if answer.StatesLost > 0 {
		c.report(fmt.Errorf("baton: states of %q lost without a successor: %d; raise the policy's keys_max, shared_bytes_max or value_bytes_max", s.group, answer.StatesLost))
	}
	if err == nil || asError(err).passes() {
		return nil
	}
	// Relays refuse "begun" before 0.5.0, and the others before 0.6.0.
	if (body["begun"] != nil || body["epoch"] != nil || body["finished"] != nil) && asError(err).hasCode(400) {
		delete(body, "begun")
		delete(body, "epoch")
		delete(body, "finished")
		return s.close(body)
	}
	c.report(err)
	return err
}

// A successor waits for the holder's close, and the holder's own connection is
// busy with a waiting renewal. A new one would cost more than the succession
// itself. So a client keeps one spare connection, and its closes share that.
type closer struct {
	spareDue  atomic.Int64 // by now()
	spare, mu sync.Mutex   // held by the batch that uses the connection; guards next
	next      *closeBatch
}

type closeBatch struct {
	sessions []string
	once     sync.Once
	err      error
}

// keepSpare asks about no users, which costs the cluster nothing. One candidate
// asks for all, once the newest has taken an idle connection for itself.
func (c *Client) keepSpare(ctx context.Context) {
	// Two intervals may pass, and idle connections commonly last for a minute.
	const delay, interval = 100 * time.Millisecond, 25 * time.Second
	c.closer.spareDue.Store(int64(now() + delay))
	for sleep(ctx, delay); ctx.Err() == nil; sleep(ctx, interval) {
		if due(&c.closer.spareDue, interval) {
			_ = c.newRoute().post(ctx, "/v1/leader", fields{"users": []string{}}, attempt{least: patience, deadline: never, expects: `"leaders"`}, nil)
		}
	}
}

// closeWithOthers makes one attempt, for all closes that arrive while the one
// before it is under way.
func (s *session) closeWithOthers(session string) error {
	q := &s.client.closer
	q.mu.Lock()
	if q.next == nil || len(q.next.sessions) == 1024 { // the relay's limit
		q.next = &closeBatch{}
	}
	batch := q.next
	batch.sessions = append(batch.sessions, session)
	q.mu.Unlock()
	batch.once.Do(func() {
		q.spare.Lock()
		defer q.spare.Unlock()
		q.mu.Lock()
		q.next = nil
		q.mu.Unlock()
		body := fields{"op": "close", "sessions": batch.sessions}
		r, ctx := s.fork(), context.Background()
		batch.err = r.post(ctx, sessionsPath, body, attempt{least: patience, deadline: now() + s.ttl}, &struct{}{})
		if batch.err != nil {
			_ = r.retry(ctx, batch.err) // so that the single closes begin at the next relay
		}
	})
	return batch.err
}
