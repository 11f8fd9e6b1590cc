package baton

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// LeadOptions describe a candidate. The zero value suits most workers.
type LeadOptions struct {
	// TTL is the longest pause that a term survives: 1 to 240 s. A dead holder
	// is replaced after up to 1.4 times as long. Default: 8 s.
	TTL time.Duration
	// Device names the worker. Default: the host's name and the process id.
	Device string
	// Priority, from -100 to 100, and Features count towards its score.
	Priority int
	Features []string
	// Slots lets this many workers lead at once, each in a slot of Pool.
	Slots int
	Pool  string
}

// Lead waits until this worker leads the group, and calls work for one term.
// The context of work ends before another worker can lead, or with ctx. When
// work returns, the successor leads at once, and gets the term's state.
//
// Lead returns the error of work. If that is only the end of its context, Lead
// returns the reason instead, which matches ErrTermEnded unless ctx has ended.
func (c *Client) Lead(ctx context.Context, group string, o LeadOptions, work Work) (err error) {
	if o.Device == "" && o.Slots == 0 {
		host, _ := os.Hostname()
		o.Device = fmt.Sprintf("%s-%d", host, os.Getpid())
	}
	s := &candidate{roles: map[int]*role{}}
	options := fields{"device": o.Device, "priority": o.Priority, "features": o.Features, "slots": o.Slots, "pool": o.Pool}
	if s.session, err = c.newSession(group, o.TTL, options); err != nil {
		return err
	}
	// Renewals outlast ctx, because the work needs its right while it stops.
	running, abort := context.WithCancel(context.Background())
	defer abort()
	go c.keepSpare(running)
	won, until, err := s.win(ctx)
	if err != nil {
		s.closeOthers(nil)
		return err
	}
	term := newTerm(ctx, won, won.state())
	term.extend(until)
	go s.keep(running, term, won)
	defer func() {
		// The close overtakes the waiting renewal, which saves its connection.
		s.leaving.Store(true)
		if refused := s.leave(won.Session, term.State()); err == nil {
			err = refused
		}
	}()
	_, err = term.run(work)
	return err
}

// A candidate has one session, or one in each slot until it has won one.
type candidate struct {
	*session
	roles   map[int]*role // the last one of each slot's session
	leaving atomic.Bool
}

// poll opens the missing sessions and renews the others, or else waits for news.
func (s *candidate) poll(ctx context.Context, opens bool) (answer role, err error) {
	if opens {
		a := s.attempt(0, deadlineOf(ctx))
		a.least = patience
		// Only the answer tells which sessions to close, so ctx can't end this request.
		err = s.post(context.Background(), sessionsPath, s.opening, a, &answer)
	} else {
		handles := make([]string, len(s.roles))
		for slot := range handles {
			handles[slot] = s.roles[slot].Session
		}
		// Without "seen", each answer with a grant also has its state.
		body := fields{"op": "renew", "sessions": handles, "wait_ms": s.wait.Milliseconds()}
		err = s.post(ctx, sessionsPath, body, s.attempt(s.wait, deadlineOf(ctx)), &answer)
	}
	if answer.Sessions == nil {
		answer.Sessions = []role{answer}
	}
	return answer, err
}

// win returns a grant and the end of its right. Only its session is left then.
func (s *candidate) win(ctx context.Context) (*role, time.Duration, error) {
	for complete := false; ctx.Err() == nil; {
		sent, opens := now(), !complete
		answer, err := s.poll(ctx, opens)
		if err != nil {
			if err = s.retry(ctx, err); err != nil {
				return nil, 0, err
			}
			continue
		}
		var won *role
		complete = true
		for slot := range answer.Sessions {
			r := &answer.Sessions[slot]
			if r.Error != "" {
				complete = false
				continue
			}
			r.Slot, s.roles[slot] = slot, r
			if r.Leads && (won == nil || won.state() == nil && r.state() != nil) {
				won = r
			}
		}
		if won != nil && ctx.Err() == nil {
			s.closeOthers(won)
			if until := s.rightUntil(sent, won); until-now() > s.wait {
				return won, until, nil
			}
			complete = false
		}
		if won != nil || answer.Crowded || opens && !complete {
			s.pause(ctx)
		}
	}
	return nil, 0, ctx.Err()
}

// keep renews until the work has returned, or the baton is gone.
func (s *candidate) keep(ctx context.Context, term *Term, last *role) {
	// The grant's right may have begun a whole wait ago, so its age shortens the
	// first wait. A new right has 97 % of the TTL, after both margins.
	age := s.ttl*97/100 - term.left()
	for wait := shorter(s.wait-shorter(age, s.wait), s.wait); !s.leaving.Load() && term.left() > 0; {
		if last.YieldMs > 0 {
			term.end(ErrHandoff)
		}
		answer, sent := &role{}, now()
		body := fields{"op": "renew", "session": last.Session, "seen": last.Seen}
		err := s.post(ctx, sessionsPath, body.with(fields{"wait_ms": wait.Milliseconds()}), s.attempt(wait, sent+term.left()), answer)
		switch {
		case s.leaving.Load(), asError(err).hasCode(410), err == nil && answer.Epoch != term.Epoch:
			term.end(ErrLost)
			return
		case err != nil:
			// The right outlasts any error, and another relay may renew it.
			s.moveOn(ctx, err)
			wait = 0
		default:
			term.extend(s.rightUntil(sent, answer))
			last, wait = answer, s.wait
			if answer.Crowded && answer.YieldMs == 0 {
				s.pause(ctx)
			}
		}
	}
	term.end(ErrExpired)
}

// leave closes a session, even if its state is refused.
func (s *candidate) leave(session string, state Payload) (refused error) {
	if len(state) > 0 {
		if refused = s.close(fields{"session": session, "state_base64": state}); refused == nil {
			return nil
		}
	}
	if s.closeWithOthers(session) != nil {
		_ = s.close(fields{"session": session})
	}
	return refused
}

// closeOthers passes on the states of the grants that no work will use.
func (s *candidate) closeOthers(kept *role) {
	var rest []string
	for slot, r := range s.roles {
		if r == kept {
			continue
		}
		delete(s.roles, slot)
		if r.state() != nil {
			_ = s.leave(r.Session, r.state())
		} else {
			rest = append(rest, r.Session)
		}
	}
	if len(rest) > 0 {
		_ = s.close(fields{"sessions": rest})
	}
}
