package baton

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// A renewalList is one shared request.
type renewalList struct {
	members    []*renewal
	sessions   []machine.Listed
	wait, sent time.Duration
	route      route
	steady     []steadyItem // instead of answer, if no member has news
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
	list.err = list.route.post(ctx, sessionsPath, body, a, list.decode)
	switch list.failure = machine.Retry; {
	case list.err == nil || !list.isAwaited():
	case until != never:
		list.route.moveOn(ctx, list.err) // a right outlasts any error
	case list.route.retry(ctx, list.err) != nil:
		list.failure = machine.Refused
	}
}

func (list *renewalList) decode(text []byte) error {
	if list.steady = parseSteady(text, list.sessions); list.steady != nil {
		return nil
	}
	list.answer.Sessions = make([]sessionAnswer, 0, len(list.sessions))
	err := json.Unmarshal(text, &list.answer)
	if err == nil && len(list.answer.Sessions) != len(list.sessions) {
		return errors.New("the body is no relay's")
	}
	return err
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
	switch {
	case list.err != nil:
		for _, r := range list.members {
			r.owner.renewed(at, r, &list.route, machine.Failed{Failure: list.failure}, list.err)
		}
	case list.steady != nil:
		list.deliverSteady(at)
	default:
		list.deliverNews(at)
	}
}

// deliverSteady reuses one event, because a machine copies what it keeps.
func (list *renewalList) deliverSteady(at time.Duration) {
	roles := []machine.Role{{Leads: true}}
	var answered machine.Event = machine.Answered{Sent: list.sent, Roles: roles}
	for i, r := range list.members {
		role, item := &roles[0], list.steady[i]
		role.Session, role.Seen, role.Epoch, role.LeadsMs = r.Sessions[0], r.Seen, item.epoch, item.leadsMs
		r.owner.renewed(at, r, &list.route, answered, nil)
	}
}

func (list *renewalList) deliverNews(at time.Duration) {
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
