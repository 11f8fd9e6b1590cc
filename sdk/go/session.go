package baton

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

const sessionsPath = "/v1/sessions"

// role is what a relay says about one session, or about one of its partitions.
type role struct {
	Session     string          `json:"session"`
	Slot        int             `json:"slot"`
	Partition   int             `json:"partition"`
	Error       string          `json:"error"`
	Leads       bool            `json:"leads"`
	Epoch       uint64          `json:"epoch"`
	LeadsMs     int64           `json:"leads_ms"`
	YieldMs     int64           `json:"yield_ms"`
	State       json.RawMessage `json:"state"`
	StateBase64 []byte          `json:"state_base64"`
	StateBytes  int             `json:"state_bytes"`
	Seen        string          `json:"seen"`
	Crowded     bool            `json:"crowded"`
	Sessions    []role          `json:"sessions"`
	Partitions  []role          `json:"partitions"`
}

func (r *role) state() Payload { return payloadOf(r.State, r.StateBase64) }

// session has what Lead and LeadPartitions share.
type session struct {
	*route
	opening fields
	// The session's TTL is a quarter longer than the caller's, and a renewal
	// waits for a tenth of it. So the right never falls below the caller's TTL.
	ttl, wait, patience time.Duration
}

func (c *Client) newSession(group string, ttl time.Duration, options fields) (*session, error) {
	if ttl == 0 {
		ttl = 8 * time.Second
	}
	if ttl < time.Second || ttl > 240*time.Second {
		return nil, fmt.Errorf("baton: expected a TTL of 1 to 240 s, not %v", ttl)
	}
	s := &session{route: c.newRoute(c.relay.Load()), ttl: ttl * 5 / 4}
	s.wait, s.patience = s.ttl/10, shorter(s.ttl/10+time.Second/2, patience)
	s.opening = fields{
		"op": "open", "user": group, "id": newID(), "long_right": true, "ttl_ms": s.ttl.Milliseconds(),
	}.with(options)
	return s, nil
}

// rightUntil leaves a margin for late timers.
func (s *session) rightUntil(sent time.Duration, r *role) time.Duration {
	return sent + time.Duration(r.LeadsMs)*time.Millisecond - s.ttl/100
}

func (s *session) pause(ctx context.Context) { sleep(ctx, shorter(s.wait, time.Second)) }

// close reports and returns only a refusal. Without an answer, the sessions expire.
func (s *session) close(body fields) error {
	c := s.client
	body["op"] = "close"
	err := c.newRoute(s.relay.Load()).call(context.Background(), sessionsPath, body,
		patience, shorter(s.ttl, c.options.Timeout), &struct{}{})
	if passes(err) {
		return nil
	}
	if err != nil {
		c.report(err)
	}
	return err
}
