package baton

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// While a request is pending, equal reads gather in a list. They wait at most
	// this long, because the relay may be far away or silent.
	readsGather = time.Millisecond
	// A relay reads 64 users at a time, so a longer list would be slow. With these
	// limits, a list also fits into a request, however its names are escaped.
	readsMax, nameBytesMax = 256, 128
)

// A read is a call that a user's item in a list of leaders may answer.
type read struct {
	scope       Scope
	consistency Consistency
	// accept returns false if the call needs a request of its own after all.
	accept func(Leader) bool
	// The call's own request, and the pointer for its answer.
	path string
	body fields
	out  any
}

// Reads with the same readKey may share a request.
type readKey struct {
	token, role string
	consistency Consistency
	relay       int32
}

// key returns false if no list can express the read.
func (q *read) key(token string, relay int32) (readKey, bool) {
	key := readKey{token: token, consistency: q.consistency, relay: relay}
	if key.consistency == Linearizable {
		key.consistency = "" // the default
	}
	if role := strings.TrimPrefix(q.scope.Device, "role"+scopeMark+scopeMark); role != q.scope.Device && role != "" {
		key.role = role
	} else if q.scope.Device != "" {
		return key, false
	}
	return key, q.scope.Room == "" && q.scope.User != "" && len(q.scope.User) <= nameBytesMax
}

// seesContexts reports whether an app's RoundTripper may act on the context of
// each call, such as by choosing a tenant. Then calls can't share a request.
func seesContexts(client *http.Client) bool {
	_, isStandard := client.Transport.(*http.Transport)
	return !isStandard && client.Transport != nil
}

// read shares only its first attempt, so each call retries by its own deadline.
func (c *Client) read(ctx context.Context, q *read) error {
	r, isFirst := c.newRoute(), !seesContexts(c.options.HTTPClient)
	return r.repeat(ctx, q.path, q.body, 0, c.options.Timeout, func(a attempt) error {
		token, err := r.begin(ctx, a)
		if err != nil {
			return err
		}
		if key, fits := q.key(token, r.relay); fits && isFirst {
			isFirst = false
			list, index, leave := c.reads.join(c, key, q.scope.User)
			if list == nil {
				defer leave()
			} else if leader, err := list.await(ctx, r, index); err != nil || leader != nil && q.accept(*leader) {
				return err
			}
		}
		return r.postWith(ctx, token, q.path, q.body, a, q.out)
	})
}

// A combiner puts a client's concurrent reads into lists. A list takes no more
// reads once it is sent, so each answer is from after the start of its call.
type combiner struct {
	mu    sync.Mutex // also guards each lane
	lanes map[readKey]*readLane
}

type readLane struct {
	pending  gate
	requests int       // gathering or pending
	open     *readList // nil unless reads gather
}

// join returns the list with this read, and the read's index there. A read that
// finds no company gets no list. It sends its own request, and then calls leave.
func (m *combiner) join(c *Client, key readKey, user string) (list *readList, index int, leave func()) {
	m.mu.Lock()
	lane := m.lanes[key]
	if lane == nil {
		lane = &readLane{pending: make(gate, 1)}
		m.lanes[key] = lane
	}
	if lane.open == nil || len(lane.open.users) == readsMax {
		lane.open = newReadList(c, key)
		lane.requests++
	}
	list, index = lane.open, lane.open.add(user)
	m.mu.Unlock()
	if index > 0 {
		return list, index, nil
	}
	settled := m.gather(lane, list)
	if len(list.users) == 1 {
		return nil, 0, settled
	}
	list.start(settled)
	return list, 0, nil
}

// gather closes the list to further reads as soon as it may be sent. It ignores
// the caller's context, because other reads depend on it.
func (m *combiner) gather(lane *readLane, list *readList) (settled func()) {
	leaveGate := lane.pending.enter(context.Background(), now()+readsGather)
	m.mu.Lock()
	defer m.mu.Unlock()
	if lane.open == list {
		lane.open = nil
	}
	return func() {
		leaveGate()
		m.mu.Lock()
		defer m.mu.Unlock()
		if lane.requests--; lane.requests == 0 {
			delete(m.lanes, list.key)
		}
	}
}
