package baton

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
)

// A readList is one request for the reads of several calls.
type readList struct {
	key     readKey
	users   []string
	route   *route
	waiting atomic.Int32 // the last call that leaves hangs up
	ctx     context.Context
	hangUp  context.CancelFunc

	done    chan struct{} // closed when the result is set
	leaders []Leader
	err     error
}

func newReadList(c *Client, key readKey) *readList {
	list := &readList{key: key, route: c.newRoute(), done: make(chan struct{})}
	list.route.relay = key.relay
	list.ctx, list.hangUp = context.WithCancel(context.Background())
	return list
}

// add returns the user's index. It needs the combiner's mutex.
func (list *readList) add(user string) int {
	list.waiting.Add(1)
	list.users = append(list.users, user)
	return len(list.users) - 1
}

// send makes one attempt.
func (list *readList) send(settled func()) {
	defer settled()
	defer close(list.done)
	body := fields{"users": list.users}.with(fields{"role": list.key.role, "consistency": string(list.key.consistency)})
	a := attempt{least: patience, deadline: now() + list.route.client.options.Timeout, expects: "{"}
	list.err = list.route.postWith(list.ctx, list.key.token, "/v1/leader", body, a, list.decode)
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
	joined := now()
	select {
	case <-list.done:
	case <-ctx.Done():
		if list.waiting.Add(-1) == 0 {
			list.hangUp()
		}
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
