package baton

import (
	"context"
	"errors"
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
func (c *Client) Lead(ctx context.Context, group string, o LeadOptions, work func(context.Context, *Term) error) (err error) {
	if o.Device == "" && o.Slots == 0 {
		host, _ := os.Hostname()
		o.Device = fmt.Sprintf("%s-%d", host, os.Getpid())
	}
	s := &candidate{sessions: map[int]string{}}
	s.session, err = c.newSession(group, o.TTL, fields{
		"device": o.Device, "priority": o.Priority, "features": o.Features, "slots": o.Slots, "pool": o.Pool,
	})
	if err != nil {
		return err
	}
	running, abort := context.WithCancel(context.Background())
	defer abort()
	go s.keepSpare(running)
	won, until, err := s.win(ctx)
	if err != nil {
		s.closeOthers(nil, nil)
		return err
	}
	term := &Term{Epoch: won.Epoch, Slot: won.Slot, until: until, state: won.state()}
	ctx = term.begin(ctx)
	// Renewals outlast ctx, because the work needs its right while it stops.
	go s.keep(running, term, won)
	defer func() {
		term.end(ErrClosed)
		// The close overtakes the waiting renewal, which saves its connection.
		s.leaving.Store(true)
		if refused := s.leave(won.Session, term.State()); err == nil {
			err = refused
		}
	}()
	err = work(ctx, term)
	if reason := term.Check(); reason != nil && errors.Is(err, context.Canceled) {
		return reason
	}
	return err
}

// A candidate has one session, or one in each slot until it has won one.
type candidate struct {
	*session
	sessions map[int]string // by slot
	leaving  atomic.Bool
}

// open also renews the living sessions. It takes no context, because only its
// answer tells which sessions to close.
func (s *candidate) open() (answer role, err error) {
	err = s.post(context.Background(), sessionsPath, s.opening, patience, &answer)
	if err != nil {
		return answer, err
	}
	if answer.Sessions == nil {
		answer.Sessions = []role{answer}
	}
	for _, r := range answer.Sessions {
		if r.Error == "" {
			s.sessions[r.Slot] = r.Session
		}
	}
	return answer, nil
}

// await sends no "seen", so each answer with a grant also has its state.
func (s *candidate) await(ctx context.Context) (answer role, err error) {
	handles := make([]string, len(s.sessions))
	for slot := range handles {
		handles[slot] = s.sessions[slot]
	}
	body := fields{"op": "renew", "sessions": handles, "wait_ms": s.wait.Milliseconds()}
	err = s.post(ctx, sessionsPath, body, s.wait+s.patience, &answer)
	for slot := range answer.Sessions {
		answer.Sessions[slot].Slot = slot
	}
	return answer, err
}

// win returns a grant and the end of its right. Only its session is left then.
func (s *candidate) win(ctx context.Context) (*role, time.Duration, error) {
	for complete := false; ctx.Err() == nil; {
		var answer role
		var err error
		sent, opens := now(), !complete
		if opens {
			answer, err = s.open()
		} else {
			answer, err = s.await(ctx)
		}
		if err != nil {
			if err = s.retry(ctx, err); err != nil {
				return nil, 0, err
			}
			continue
		}
		var won *role
		complete = true
		for i, r := range answer.Sessions {
			complete = complete && r.Error == ""
			if r.Leads && (won == nil || won.state() == nil && r.state() != nil) {
				won = &answer.Sessions[i]
			}
		}
		if won != nil && ctx.Err() == nil {
			s.closeOthers(won, answer.Sessions)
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

// firstWait is what the grant has left of a wait: its right may have begun a
// whole wait ago. A new right has 97 % of the TTL, after both margins.
func (s *candidate) firstWait(right time.Duration) time.Duration {
	age := s.ttl*97/100 - right
	return shorter(s.wait-shorter(age, s.wait), s.wait)
}

// keep renews until the work has returned, or the baton is gone.
func (s *candidate) keep(ctx context.Context, term *Term, last *role) {
	for wait := s.firstWait(term.left()); !s.leaving.Load() && term.left() > 0; {
		if last.YieldMs > 0 {
			term.end(ErrHandoff)
		}
		var answer role
		sent := now()
		body := fields{"op": "renew", "session": last.Session, "seen": last.Seen}
		err := s.post(ctx, sessionsPath, body.with(fields{"wait_ms": wait.Milliseconds()}), wait+s.patience, &answer)
		switch {
		case s.leaving.Load():
			return
		case codeOf(err) == 410, err == nil && answer.Epoch != term.Epoch:
			term.end(ErrLost)
			return
		case err != nil:
			// The right outlasts any error, and another relay may renew it.
			s.moveOn(ctx, err)
			wait = 0
		default:
			term.extend(s.rightUntil(sent, &answer))
			last, wait = &answer, s.wait
			if answer.Crowded && answer.YieldMs == 0 {
				s.pause(ctx)
			}
		}
	}
	term.end(ErrExpired)
}

// leave closes a session, even if its state is refused.
func (s *candidate) leave(session string, state Payload) error {
	var refused error
	if len(state) > 0 {
		if refused = s.close(fields{"session": session}.carrying("state", state)); refused == nil {
			return nil
		}
	}
	s.closeWithOthers(session)
	return refused
}

// closeOthers passes on the states of further slots that were granted.
func (s *candidate) closeOthers(kept *role, roles []role) {
	var rest []string
	for slot, session := range s.sessions {
		if kept != nil && slot == kept.Slot {
			continue
		}
		delete(s.sessions, slot)
		if slot < len(roles) && roles[slot].state() != nil {
			_ = s.leave(session, roles[slot].state())
		} else {
			rest = append(rest, session)
		}
	}
	if len(rest) > 0 {
		_ = s.close(fields{"sessions": rest})
	}
}
