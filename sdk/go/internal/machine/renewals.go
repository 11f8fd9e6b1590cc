package machine

import (
	"container/list"
	"time"
)

// So many requests may be pending before renewals have to gather. News for one
// session ends the wait of its whole list, and waiters expect news, so their
// lists are short.
const (
	holderRequests, holderSessions = 4, 1024
	waiterRequests, waiterSessions = 32, 64
	gather                         = 20 * time.Millisecond
)

// RenewalsOptions configure Renewals.
type RenewalsOptions struct {
	Wait    time.Duration
	Holders bool
}

// Renewals combines the renewals of many locks into a few requests.
type Renewals struct {
	holders                  bool
	requestsMax, sessionsMax int
	grid                     time.Duration
	queue                    list.List             // of Add, in the order of arrival
	places                   map[any]*list.Element // by lock
	queuedAt                 time.Duration
	dueAt                    time.Duration // the earliest AnswerBy since the queue was empty
	restUntil                time.Duration
	pending                  int
}

// NewRenewals returns an idle machine.
func NewRenewals(o RenewalsOptions) *Renewals {
	m := &Renewals{holders: o.Holders, grid: min(o.Wait, time.Second), places: map[any]*list.Element{}}
	if m.requestsMax, m.sessionsMax = waiterRequests, waiterSessions; o.Holders {
		m.requestsMax, m.sessionsMax = holderRequests, holderSessions
	}
	return m
}

// State returns the machine's state.
func (m *Renewals) State() State {
	switch {
	case m.pending >= m.requestsMax:
		return StateGathering
	case m.pending > 0 || m.queue.Len() > 0:
		return StatePrompt
	}
	return StateIdle
}

// WakeAt returns when the machine needs a Tick. Only a Tick sends, so the locks
// of one answer stay in one list.
func (m *Renewals) WakeAt() time.Duration {
	if m.queue.Len() == 0 {
		return Never
	}
	at := m.queuedAt
	if m.State() == StateGathering {
		at += gather
	}
	return max(at, min(m.restUntil, m.dueAt))
}

// Step applies an event, and returns the actions that follow from it.
func (m *Renewals) Step(now time.Duration, event Event) (actions []Action) {
	switch e := event.(type) {
	case Add:
		if m.queue.Len() == 0 {
			m.queuedAt, m.dueAt = now, Never
		}
		m.places[e.Lock] = m.queue.PushBack(event)
		m.dueAt = min(m.dueAt, e.AnswerBy)
	case Remove:
		m.remove(e.Lock)
	case Settled:
		if m.pending--; m.holders {
			// Each release ends the wait of a list. Without a rest, frequent
			// releases would have all the other locks renewed continuously.
			m.restUntil = max(m.restUntil, e.Sent+time.Duration(e.Sessions/2)*time.Millisecond)
		}
	case Tick:
		for isDue := now >= m.WakeAt(); isDue && m.queue.Len() > 0; {
			actions = append(actions, m.nextList(now))
		}
	}
	return actions
}

func (m *Renewals) remove(lock any) {
	if place := m.places[lock]; place != nil {
		m.queue.Remove(place)
		delete(m.places, lock)
	}
}

func (m *Renewals) nextList(now time.Duration) (send SendList) {
	room, end := m.sessionsMax, Never
	for m.queue.Len() > 0 {
		next := m.queue.Front().Value.(Add)
		if send.Locks != nil && next.Sessions > room {
			break
		}
		send.Locks = append(send.Locks, next.Lock)
		room, end = room-next.Sessions, min(end, next.AnswerBy)
		m.remove(next.Lock)
	}
	// Short lists end on a common grid, so they return together and merge.
	if m.State() == StateGathering && room > m.sessionsMax/2 {
		end = min(end, now.Truncate(m.grid)+m.grid)
	}
	m.pending++
	send.Wait = (max(end-now, 0) + time.Millisecond - 1).Truncate(time.Millisecond)
	return send
}
