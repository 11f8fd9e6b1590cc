package baton

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
)

// A readList is one request for the reads of several calls.
type readList struct {
	key   readKey
	users []string
	route *route
	// The last call that leaves calls end. Until then the list counts as pending,
	// so the next reads of its callers gather again.
	waiting atomic.Int32
	end     func()

	done    chan struct{} // closed when the result is set
	leaders []Leader
	err     error
}

func newReadList(c *Client, key readKey) *readList {
	list := &readList{key: key, route: c.newRoute(), done: make(chan struct{})}
	list.route.relay = key.relay
	return list
}

// add returns the user's index. It needs the combiner's mutex.
func (list *readList) add(user string) int {
	list.waiting.Add(1)
	list.users = append(list.users, user)
	return len(list.users) - 1
}

// start sends the list, and hangs up if all calls leave before the answer.
func (list *readList) start(settled func()) {
	ctx, hangUp := context.WithCancel(context.Background())
	list.end = func() {
		hangUp()
		settled()
	}
	go list.post(ctx)
}

// post makes one attempt.
func (list *readList) post(ctx context.Context) {
	defer close(list.done)
	body := fields{"users": list.users}.with(fields{"role": list.key.role, "consistency": string(list.key.consistency)})
	a := attempt{least: patience, deadline: now() + list.route.client.options.Timeout, expects: "{"}
	list.err = list.route.postWith(ctx, list.key.token, "/v1/leader", body, a, list.decode)
}

func (list *readList) decode(text []byte) error {
	answer := struct{ Leaders []Leader }{make([]Leader, 0, len(list.users))}
	err := json.Unmarshal(text, &answer)
	if list.leaders = answer.Leaders; err == nil && len(list.leaders) != len(list.users) {
		return errors.New("the body is no relay's")
	}
	return err
}

// await returns one call's item, or the error of its attempt on the route r. It
// returns neither after a refusal, which may concern another call's user.
func (list *readList) await(ctx context.Context, r *route, index int) (*Leader, error) {
	defer list.leave()
	joined := now()
	select {
	case <-list.done:
	case <-ctx.Done():
		if now()-joined > suspect {
			r.client.leave(r.relay, list.route.link)
		}
		return nil, ctx.Err()
	}
	if list.err == nil {
		return &list.leaders[index], nil
	}
	if failure := *asError(list.err); failure.origin == fromRelay && failure.passes() {
		r.progress = list.route.progress
		return nil, &failure
	}
	return nil, nil
}

func (list *readList) leave() {
	if list.waiting.Add(-1) == 0 {
		list.end()
	}
}
