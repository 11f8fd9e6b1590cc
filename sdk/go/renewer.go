package baton

import (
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
