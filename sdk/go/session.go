package baton

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

const (
	sessionsPath       = "/v1/sessions"
	defaultTTL         = 8 * time.Second
	defaultStopTimeout = 5 * time.Minute
)

// sessionAnswer is what a relay says about one session, a list of sessions, or one
// of a session's partitions.
type sessionAnswer struct {
	Session     string          `json:"session"`
	TTLMs       int64           `json:"ttl_ms"` // unused, but an unknown field slows the decoder
	Leads       bool            `json:"leads"`
	Epoch       uint64          `json:"epoch"`
	LeadsMs     int64           `json:"leads_ms"`
	Seen        string          `json:"seen"`
	YieldMs     int64           `json:"yield_ms"`
	EndReason   string          `json:"end_reason"`
	Slot        int             `json:"slot"`
	Partition   int             `json:"partition"`
	State       json.RawMessage `json:"state"`
	StateBase64 []byte          `json:"state_base64"`
	StateBytes  int             `json:"state_bytes"`
	Error       string          `json:"error"`
	Message     string          `json:"message"`
	RetryMs     int64           `json:"retry_ms"`
	Crowded     bool            `json:"crowded"`
	Sessions    []sessionAnswer `json:"sessions"`
	Partitions  []sessionAnswer `json:"partitions"`
}

func (a *sessionAnswer) grant() machine.Grant {
	return machine.Grant{
		Epoch: a.Epoch, Slot: a.Slot, Partition: a.Partition,
		State: payloadOf(a.State, a.StateBase64), StateBytes: a.StateBytes, YieldMs: a.YieldMs,
	}
}

func (a *sessionAnswer) role() machine.Role {
	role := machine.Role{
		Grant: a.grant(), Session: a.Session, Error: a.Error,
		Leads: a.Leads, LeadsMs: a.LeadsMs, Seen: a.Seen, EndReason: a.EndReason,
	}
	for i := range a.Partitions {
		role.Partitions = append(role.Partitions, a.Partitions[i].grant())
	}
	return role
}

func (a *sessionAnswer) roles() []machine.Role {
	if len(a.Sessions) == 0 {
		return []machine.Role{a.role()}
	}
	roles := make([]machine.Role, len(a.Sessions))
	for i := range roles {
		roles[i] = a.Sessions[i].role()
	}
	return roles
}

// refusal returns the error of an item in a list.
func (a *sessionAnswer) refusal() *Error {
	return &Error{Status: a.Error, Message: a.Message, Code: 503, retryAfter: ms(a.RetryMs)}
}

// session has what the drivers of locks and of partitions share.
type session struct {
	*route
	lockName      // with partitions, it has only the group
	hasPartitions bool
	// The fields of an open. The session also works without the defaults.
	opening, defaults fields
	// The session's TTL is a quarter longer than the caller's, and a renewal
	// waits for a tenth of it. So the right never falls below the caller's TTL.
	ttl, patience time.Duration
	sequence      atomic.Uint64 // of the last save or publish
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

func (c *Client) newSession(group string, ttl, stopTimeout time.Duration, options fields) *session {
	if ttl == 0 {
		ttl = defaultTTL
	}
	s := &session{route: c.newRoute(), lockName: lockName{group: group}, ttl: ttl * 5 / 4}
	s.patience = shorter(s.ttl/10+time.Second/2, patience)
	s.opening = fields{"op": "open", "user": group, "id": newID(), "long_right": true}
	s.opening.with(options).with(fields{"ttl_ms": s.ttl.Milliseconds(), "stop_ms": stopTimeout.Milliseconds()})
	s.defaults = fields{"stop_ms": defaultStopTimeout.Milliseconds()}
	c.prefetched.Do(c.prefetch)
	return s
}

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
	// The HTTP API calls every group a user, but this one names a lock.
	if e := asError(err); e.hasCode(400) && s.roleName == "" && strings.HasPrefix(e.Message, "user:") {
		e.Message = fmt.Sprintf("the name %q%s", s.group, strings.TrimPrefix(e.Message, "user"))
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

// bodyOf returns the fields of a machine's request.
func (s *session) bodyOf(r machine.Request) fields {
	body := fields{"op": r.Op}.with(fields{
		"session": r.Session, "seen": r.Seen, "partition": r.Partition, "weight": r.Weight, "epoch": r.Epoch,
		"wait_ms": r.Wait.Milliseconds(), "stopped": r.Stopped, "finished": r.Finished, "detach": r.Detach,
		"end_reason": r.EndReason,
	})
	if r.Sessions != nil {
		body["sessions"] = r.Sessions
	}
	if r.State != nil {
		body["state_base64"] = r.State
	}
	if r.Begun != nil {
		body["begun"] = r.Begun
	}
	if r.Op == "save" {
		body["sequence"] = s.sequence.Add(1)
	}
	return body
}

func (s *session) reportLate(late machine.Late) {
	message := fmt.Sprintf("an answer took %d ms, too long to lead without interruption: raise the TTL", late.Took.Milliseconds())
	s.client.report(&Error{Status: "UNAVAILABLE", Message: message})
}
