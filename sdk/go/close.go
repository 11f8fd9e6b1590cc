package baton

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

const (
	// The spare connection opens once the newest contender has taken an idle
	// connection for itself. Idle connections commonly last for a minute.
	spareDelay, spareEvery = 100 * time.Millisecond, 25 * time.Second
	listedMax              = 1024 // the relay's limit
)

// closeAll sends a machine's last requests. It closes a session even if its state
// is refused, and returns that refusal. Without an answer, the sessions expire.
func (s *session) closeAll(requests []machine.Request) (stateRefusal error) {
	var saveFailure error
	for _, request := range requests {
		switch {
		case request.Op == "save":
			if !asError(saveFailure).passes() { // otherwise no relay answers
				saveFailure = s.lastCall(s.bodyOf(request), &struct{}{})
			}
			if saveFailure != nil && request.State != nil {
				s.client.report(s.stateLost(saveFailure))
			}
		case request.State != nil:
			if stateRefusal = s.closeAlone(s.bodyOf(request)); stateRefusal != nil {
				_ = s.closeAlone(fields{"op": "close", "session": request.Session})
			}
		case s.hasPartitions || request.EndReason != "" || s.closeWithOthers(request) != nil:
			_ = s.closeAlone(s.bodyOf(request))
		}
	}
	return stateRefusal
}

func (s *session) stateLost(why error) error {
	return fmt.Errorf("baton: states of partitions of %q weren't handed over: %w", s.group, shown(why))
}

func (s *session) lastCall(body fields, out any) error {
	ctx, limit := context.Background(), shorter(s.ttl, s.client.options.Timeout)
	defer s.client.closer.alone.enter(ctx, now()+limit/2)()
	return s.fork().call(ctx, sessionsPath, body, 0, limit, out)
}

type closeAnswer struct {
	StatesLost int `json:"states_lost"`
}

func (a closeAnswer) report(c *Client, whose string) {
	if a.StatesLost > 0 {
		c.report(fmt.Errorf("baton: states of %s lost without a successor: %d; unless the term had already ended, raise the policy's keys_max, shared_bytes_max or value_bytes_max", whose, a.StatesLost))
	}
}

// closeAlone returns only a refusal, which it also reports.
func (s *session) closeAlone(body fields) error {
	var answer closeAnswer
	err := s.lastCall(body, &answer)
	answer.report(s.client, fmt.Sprintf("%q", s.group))
	if err == nil {
		return nil
	}
	if asError(err).passes() {
		if _, hasState := body["state_base64"]; hasState {
			s.client.warn("state", s.group, fmt.Errorf("baton: the state of %q may not have been handed over: %w", s.group, shown(err)))
		}
		return nil
	}
	// Relays refuse "begun" before 0.5.0, and the others before 0.6.0.
	fieldsN := len(body)
	for _, newer := range []string{"begun", "epoch", "finished", "end_reason"} {
		delete(body, newer)
	}
	if len(body) < fieldsN && asError(err).hasCode(400) {
		return s.closeAlone(body)
	}
	s.client.report(err)
	return err
}

// A successor waits for the holder's close, while the holder's connection is busy
// with a waiting renewal. A new connection would cost more than the succession
// itself. So a client keeps one spare connection, and its closes share that.
type closer struct {
	contenders atomic.Int64
	spareAlarm alarm
	alone      gate       // for the closes that can't share a request
	spare      sync.Mutex // held by the batch that uses the connection

	mu   sync.Mutex // guards next
	next *closeBatch
}

type closeBatch struct {
	sessions []machine.Listed
	once     sync.Once
	err      error
}

func (c *Client) needSpare() {
	c.closer.contenders.Add(1)
	c.alarms.set(&c.closer.spareAlarm, now()+spareDelay)
}

// keepSpare asks about no users, which costs the cluster nothing.
func (c *Client) keepSpare() {
	if c.closer.contenders.Load() > 0 {
		c.alarms.set(&c.closer.spareAlarm, now()+spareEvery)
		a := attempt{least: patience, deadline: never, expects: `"leaders"`}
		_ = c.newRoute().post(context.Background(), "/v1/leader", fields{"users": []string{}}, a, nil)
	}
}

func (q *closer) join(sessions []machine.Listed) *closeBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil || len(q.next.sessions)+len(sessions) > listedMax {
		q.next = &closeBatch{}
	}
	q.next.sessions = append(q.next.sessions, sessions...)
	return q.next
}

func (q *closer) seal(batch *closeBatch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == batch {
		q.next = nil
	}
}

// closeWithOthers makes one attempt, for all closes that arrive while the one
// before it is under way.
func (s *session) closeWithOthers(request machine.Request) error {
	q, sessions := &s.client.closer, request.Sessions
	if sessions == nil {
		sessions = []machine.Listed{{Session: request.Session}}
	}
	batch := q.join(sessions)
	batch.once.Do(func() {
		q.spare.Lock()
		defer q.spare.Unlock()
		q.seal(batch)
		var answer closeAnswer
		r, ctx, body := s.fork(), context.Background(), fields{"op": "close", "sessions": batch.sessions}
		batch.err = r.post(ctx, sessionsPath, body, attempt{least: patience, deadline: now() + s.ttl}, &answer)
		if batch.err != nil {
			_ = r.retry(ctx, batch.err) // so that the single closes begin at the next relay
		}
		answer.report(s.client, "released locks")
	})
	return batch.err
}
