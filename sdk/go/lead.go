package baton

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// A term renews no sooner than this. So a lock that is held briefly costs two
	// requests on one connection.
	firstRenewal = 20 * time.Millisecond
	// A close makes the relay answer the waiting renewal. That gets so much time,
	// because cancelling it would cost the next term a TLS handshake.
	lastRenewal = 250 * time.Millisecond
)

// LeadOptions describe a candidate. The zero value suits most workers.
type LeadOptions struct {
	// TTL is the longest pause that a term survives: 1 to 240 s. A dead holder
	// is replaced after up to 1.4 times as long. Default: 8 s.
	TTL time.Duration
	// Device names the worker. Default: the host's name and the process id.
	// Equal waiters lead in order, but a named device's own waiters come first.
	Device string
	// Priority, from -100 to 100, and Features count towards its score.
	Priority int
	Features []string
	// Role contends for that role instead of the group's baton, also with pages.
	Role string
	// Slots lets this many workers lead at once, each in a slot of Pool.
	Slots int
	Pool  string
	// Wait limits the wait for the baton, but not the work. Zero sets no limit,
	// and a negative one is like TryLead.
	Wait time.Duration
	// StopTimeout is how long a hand-off waits for the work to return: up to a
	// day. Default: 5 min.
	StopTimeout time.Duration

	inRoom bool // the group is a room
}

// Lead waits until this worker leads the group, and calls work for one term.
// The context of work ends before another worker can lead, or with ctx. When
// work returns, the successor leads at once, and gets the term's state.
//
// Lead returns the error of work. If that is only the end of its context, Lead
// returns the reason instead, which matches ErrTermEnded unless ctx has ended.
// At the end of Wait, the error matches ErrHeld or ErrUnavailable.
func (c *Client) Lead(ctx context.Context, group string, o LeadOptions, work Work) error {
	s, err := c.newCandidate(group, o, newWaitLimit(o.Wait))
	if err != nil {
		return err
	}
	return s.lead(ctx, work)
}

// TryLead is Lead that returns ErrHeld instead of waiting for another holder.
func (c *Client) TryLead(ctx context.Context, group string, o LeadOptions, work Work) error {
	if o.Wait > 0 {
		return errors.New("baton: TryLead takes no Wait")
	}
	o.Wait = -1
	return c.Lead(ctx, group, o, work)
}

// A candidate has one session, or one in each slot until it has won one.
type candidate struct {
	*session
	waiting *waitLimit
	// whileHeld, if set, is called at least once a second while another worker
	// has the baton. Its error ends the wait.
	whileHeld func(context.Context) error
	began     time.Duration // by now()
	roles     map[int]*role // the last one of each slot's session
	ofJob     bool          // it takes the lock for Once
	leaving   atomic.Bool
	moved     atomic.Bool // another may have led, so the term's state is outdated
}

func (c *Client) newCandidate(group string, o LeadOptions, waiting *waitLimit) (*candidate, error) {
	s, err := c.newSession(group, o.TTL, o.StopTimeout, fields{
		"device": o.Device, "priority": o.Priority, "features": o.Features,
		"slots": o.Slots, "pool": o.Pool, "role": o.Role,
	})
	if err != nil {
		return nil, err
	}
	s.slots, s.pool, s.roleName, s.inRoom = o.Slots, o.Pool, o.Role, o.inRoom
	if o.inRoom {
		delete(s.opening, "user")
		s.opening["room"] = group
	}
	s.defaults["try"] = waiting.tries // without it, an open that doesn't lead tells as much
	if o.Device == "" && o.Slots == 0 {
		s.opening["device"], s.defaults["in_order"] = processName(), true
	}
	return &candidate{session: s, waiting: waiting, began: now(), roles: map[int]*role{}}, nil
}

func (s *candidate) lead(ctx context.Context, work Work) (err error) {
	running, done := context.WithCancel(context.Background())
	defer done()
	go s.client.keepSpare(running)
	won, until, err := s.win(ctx)
	if errors.Is(err, ErrUnavailable) {
		go s.closeOthers(nil) // its retries would take the caller far beyond the limit
		return err
	} else if err != nil {
		s.closeOthers(nil)
		return err
	}
	term := s.newTerm(ctx, won.Session, won, won.state())
	term.extend(until)
	stopRenewals := s.startRenewals(term, won)
	defer func() {
		if refused := s.handOver(term); err == nil {
			err = refused
		}
		stopRenewals()
	}()
	_, err = term.run(work)
	return err
}

// handOver closes the term's session, and returns the refusal of its state.
func (s *candidate) handOver(term *Term) error {
	state := term.State()
	if term.mustErase() {
		limit := shorter(s.ttl, s.client.options.Timeout)
		_ = s.fork().call(context.Background(), sessionsPath, term.saveRequest(state), 0, limit, &struct{}{})
	}
	s.leaving.Store(true)
	if s.moved.Load() {
		_ = s.close(fields{"sessions": []fields{{"session": term.handle, "seen": "0.0.0"}}})
		return nil
	}
	// If no run was due, the state still belongs to another key's unfinished run.
	finished := term.finished.Load() && (!s.ofJob || term.runKey != "")
	return s.leave(term.handle, term.Epoch, stateWithKey(state, term.runKey), finished)
}

// pollWait returns for how long a waiter's next renewal may wait for news.
func (s *candidate) pollWait() time.Duration {
	wait := shorter(s.wait, s.waiting.left())
	if s.whileHeld != nil {
		wait = shorter(wait, shorter(now()-s.began, time.Second)) // so the intervals double
	}
	return longer(wait, time.Millisecond)
}

// poll opens the missing sessions and renews the others, or else waits for news.
func (s *candidate) poll(ctx context.Context, opens bool) (answer role, err error) {
	if opens {
		a := s.attempt(0, deadlineOf(ctx))
		a.least = patience
		err = s.open(a, &answer)
	} else {
		handles, wait := make([]string, len(s.roles)), s.pollWait()
		for slot := range handles {
			handles[slot] = s.roles[slot].Session
		}
		// Without "seen", each answer with a grant also has its state.
		body := fields{"op": "renew", "sessions": handles, "wait_ms": wait.Milliseconds()}
		err = s.post(ctx, sessionsPath, body, s.attempt(wait, deadlineOf(ctx)), &answer)
		for slot := range answer.Sessions {
			answer.Sessions[slot].Slot = slot // only an open's answer has the numbers
		}
	}
	if answer.Sessions == nil {
		answer.Sessions = []role{answer}
	}
	return answer, err
}

// take returns an answer's best grant, and whether a session waits in each slot.
func (s *candidate) take(answer *role) (won *role, queued bool) {
	queued = len(answer.Sessions) >= s.slots // a try lists only the free slots
	for i := range answer.Sessions {
		r := &answer.Sessions[i]
		if r.Error != "" {
			queued = false
			continue
		}
		s.roles[r.Slot] = r
		if r.Leads && (won == nil || won.state() == nil && r.state() != nil) {
			won = r
		}
	}
	return won, queued
}

// win returns a grant and the end of its right. Only its session is left then.
func (s *candidate) win(ctx context.Context) (won *role, until time.Duration, err error) {
	for queued := false; err == nil; {
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		sent, opens := now(), !queued
		answer, failure := s.poll(ctx, opens)
		if asError(failure).held {
			err = s.foundHeld(ctx)
			continue
		} else if failure != nil {
			err = s.waiting.retry(ctx, s.route, failure)
			continue
		}
		if won, queued = s.take(&answer); ctx.Err() != nil {
			continue
		}
		if won != nil {
			s.closeOthers(won)
			if until = s.rightUntil(sent, won); until-now() > s.wait {
				return won, until, nil
			}
			if s.isTooSlow() {
				s.closeOthers(nil) // the grant is of no use here, so pass it on
				s.opening["id"] = newID()
			}
			queued = false
		}
		if queued {
			err = s.foundHeld(ctx)
		} else {
			err = s.waiting.missed(s.client, "no relay has given a right in time")
		}
		if err == nil && (won != nil || answer.Crowded || opens && !queued) {
			sleep(ctx, shorter(s.waiting.left(), s.pauseTime()))
		}
	}
	return nil, 0, err
}

// foundHeld returns nil if the wait goes on.
func (s *candidate) foundHeld(ctx context.Context) (err error) {
	s.waiting.undecided = 0
	over := s.waiting.left() == 0 // now, while the answer is fresh
	if s.whileHeld != nil {
		err = s.whileHeld(ctx)
	}
	if err == nil && over {
		err = ErrHeld
	}
	return err
}

// startRenewals takes no context, because the work needs its right while it stops.
func (s *candidate) startRenewals(term *Term, grant *role) (stop func()) {
	// The grant's right may have begun a whole wait ago, so its age shortens the
	// first wait. A new right has 97 % of the TTL, after both margins.
	age := s.ttl*97/100 - term.left()
	wait := shorter(s.wait-shorter(age, s.wait), s.wait)
	delay := shorter(wait, firstRenewal)
	ctx, abort := context.WithCancel(context.Background())
	start := time.AfterFunc(delay, func() { s.keep(ctx, term, grant, wait-delay) })
	return func() {
		if start.Stop() {
			abort()
		} else {
			time.AfterFunc(lastRenewal, abort)
		}
	}
}

// keep renews until the work has returned, or the baton is gone.
func (s *candidate) keep(ctx context.Context, term *Term, last *role, wait time.Duration) {
	for !s.leaving.Load() && term.left() > 0 {
		if last.YieldMs > 0 {
			term.endFor(ErrHandoff, last.EndReason)
		}
		answer, sent := &role{}, now()
		body := fields{"op": "renew", "session": last.Session, "seen": last.Seen}
		err := s.post(ctx, sessionsPath, body.with(fields{"wait_ms": wait.Milliseconds()}), s.attempt(wait, sent+term.left()), answer)
		s.moved.Store(err == nil && answer.Epoch != term.Epoch)
		switch {
		case s.leaving.Load(), asError(err).hasCode(410), s.moved.Load():
			term.endFor(ErrLost, answer.EndReason)
			return
		case err != nil:
			// The right outlasts any error, and another relay may renew it.
			s.moveOn(ctx, err)
			wait = 0
		default:
			term.extend(s.rightUntil(sent, answer))
			last, wait = answer, s.wait
			if answer.Crowded && (answer.YieldMs == 0 || term.Check() != nil) {
				sleep(ctx, s.pauseTime())
			}
		}
	}
	term.end(ErrExpired)
}

// leave closes a session, even if its state is refused.
func (s *candidate) leave(session string, epoch uint64, state Payload, finished bool) (refused error) {
	if len(state) > 0 {
		body := fields{"session": session, "epoch": epoch, "state_base64": state}
		if refused = s.close(body.with(fields{"finished": finished})); refused == nil {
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
	var rest []fields
	for slot, r := range s.roles {
		if r == kept {
			continue
		}
		delete(s.roles, slot)
		if r.state() != nil {
			_ = s.leave(r.Session, r.Epoch, r.state(), false)
		} else {
			// A grant may have come since the last answer. Its state stays, as unseen.
			rest = append(rest, fields{"session": r.Session, "seen": "0.0.0"})
		}
	}
	if len(rest) > 0 {
		_ = s.close(fields{"sessions": rest})
	}
}
