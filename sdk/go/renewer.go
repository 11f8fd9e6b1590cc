package baton

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// A renewal is one contender's part of a shared request.
type renewal struct {
	machine.Renew
	owner     *contender
	route     route         // a copy of the owner's
	until     time.Duration // by now(): the end of a holder's right; never for a waiter
	isDropped atomic.Bool   // the owner needs no answer any more
}

// Renewals with the same laneKey may share a request.
type laneKey struct {
	ttl     time.Duration // the shortest TTL of a list limits its wait
	relay   int32         // moving a session costs a write in the cluster
	holds   bool
	hasRole bool // an older relay would refuse the whole list
}

func (r *renewal) key() laneKey {
	return laneKey{r.owner.ttl, r.route.relay, r.until != never, r.owner.roleName != ""}
}

// A lane drives one machine of renewals.
type lane struct {
	key     laneKey
	machine *machine.Renewals
	alarm   alarm
	// The answers that are being handed out. Ticks wait for them, so that the
	// locks of one answer stay in one list.
	delivering int
}

// A renewer renews all locks of a client in a few requests.
type renewer struct {
	alarms *alarms
	mu     sync.Mutex // also guards each lane; a contender's mutex comes first
	lanes  map[laneKey]*lane
}

func (n *renewer) newLane(key laneKey) *lane {
	options := machine.RenewalsOptions{Wait: machine.NewTiming(key.ttl).Wait, Holders: key.holds}
	l := &lane{key: key, machine: machine.NewRenewals(options)}
	l.alarm.ring = func() { n.tick(l) }
	return l
}

func (n *renewer) add(at time.Duration, r *renewal) {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := r.key()
	l := n.lanes[key]
	if l == nil {
		l = n.newLane(key)
		n.lanes[key] = l
	}
	n.step(at, l, machine.Add{Lock: r, Sessions: len(r.Sessions), AnswerBy: r.AnswerBy})
	if l.delivering == 0 {
		n.step(at, l, machine.Tick{}) // a new waiter's grant shouldn't wait for the timer
	}
}

// remove leaves a request that is under way alone, because hanging up would close
// its other waiters. The owner's close ends that request's wait.
func (n *renewer) remove(r *renewal) {
	r.isDropped.Store(true)
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.lanes[r.key()]; l != nil {
		n.step(now(), l, machine.Remove{Lock: r})
	}
}

func (n *renewer) tick(l *lane) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l.delivering == 0 {
		n.step(now(), l, machine.Tick{})
	}
}

// step needs the mutex.
func (n *renewer) step(at time.Duration, l *lane, event machine.Event) {
	for _, action := range l.machine.Step(at, event) {
		go n.send(l, newRenewalList(action.(machine.SendList)))
	}
	if l.delivering == 0 {
		n.alarms.set(&l.alarm, l.machine.WakeAt())
	}
	if l.machine.State() == machine.StateIdle && n.lanes[l.key] == l {
		delete(n.lanes, l.key)
	}
}

func (n *renewer) send(l *lane, list *renewalList) {
	list.post()
	n.mu.Lock()
	l.delivering++
	n.mu.Unlock()

	list.deliver()

	n.mu.Lock()
	defer n.mu.Unlock()
	l.delivering--
	n.step(now(), l, machine.Settled{Sent: list.sent, Sessions: len(list.sessions)})
	n.step(now(), l, machine.Tick{})
}

// A renewalList is one shared request.
type renewalList struct {
	members    []*renewal
	sessions   []machine.Listed
	wait, sent time.Duration
	route      route
	answer     sessionAnswer
	err        error
	failure    machine.Outcome // what err means for the members
}

func newRenewalList(send machine.SendList) *renewalList {
	list := &renewalList{wait: send.Wait, sessions: make([]machine.Listed, 0, len(send.Locks))}
	for _, lock := range send.Locks {
		r := lock.(*renewal)
		list.members = append(list.members, r)
		for _, session := range r.Sessions {
			list.sessions = append(list.sessions, machine.Listed{Session: session, Seen: r.Seen})
		}
	}
	return list
}

// worstRoute returns the route with the most failures, so that patience and pauses
// keep growing even if the retries land in different lists.
func worstRoute(members []*renewal) route {
	worst := members[0]
	for _, r := range members {
		if r.route.failures > worst.route.failures {
			worst = r
		}
	}
	return worst.route
}

// post makes one attempt. After an error, it prepares the retry.
func (list *renewalList) post() {
	until := never
	for _, r := range list.members {
		until = shorter(until, r.until)
	}
	ctx, a := context.Background(), list.members[0].owner.attempt(list.wait, until)
	body := fields{"op": "renew", "sessions": list.sessions}.with(fields{"wait_ms": list.wait.Milliseconds()})
	list.route, list.sent = worstRoute(list.members), now()
	list.answer.Sessions = make([]sessionAnswer, 0, len(list.sessions))
	list.err = list.route.post(ctx, sessionsPath, body, a, &list.answer)
	if list.err == nil && len(list.answer.Sessions) != len(list.sessions) {
		list.err = list.route.noAnswer(errors.New("the body is no relay's"))
	}
	switch list.failure = machine.Retry; {
	case list.err == nil || !list.isAwaited():
	case until != never:
		list.route.moveOn(ctx, list.err) // a right outlasts any error
	case list.route.retry(ctx, list.err) != nil:
		list.failure = machine.Refused
	}
}

func (list *renewalList) isAwaited() bool {
	for _, r := range list.members {
		if !r.isDropped.Load() {
			return true
		}
	}
	return false
}

// deliver gives each member its own items of the answer. It never blocks.
func (list *renewalList) deliver() {
	at := now() // once, because it costs a system call
	if list.err != nil {
		for _, r := range list.members {
			r.owner.renewed(at, r, &list.route, machine.Failed{Failure: list.failure}, list.err)
		}
		return
	}
	var failed []*renewal
	var err error
	roles, next := list.answer.roles(), 0
	for _, r := range list.members {
		item, own := &list.answer.Sessions[next], roles[next:next+len(r.Sessions)]
		switch next += len(own); {
		case item.Error == "" || len(own) > 1:
			r.owner.renewed(at, r, &list.route, machine.Answered{Sent: list.sent, Roles: own, Crowded: list.answer.Crowded}, nil)
		case item.Error == "EXPIRED":
			r.owner.renewed(at, r, &list.route, machine.Failed{Failure: machine.Gone}, nil)
		case !r.isDropped.Load():
			failed, err = append(failed, r), item.refusal()
		}
	}
	if failed != nil {
		go retryItems(failed, err)
	}
}

// retryItems moves some members of a list to the next relay, while the others stay.
func retryItems(failed []*renewal, err error) {
	next := worstRoute(failed)
	next.moveOn(context.Background(), err)
	for _, r := range failed {
		r.owner.renewed(now(), r, &next, machine.Failed{Failure: machine.Retry}, err)
	}
}
