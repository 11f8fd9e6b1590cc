package baton

import (
	"context"
	"encoding/json"
)

// Observation is the current leader and its published Value. Value is nil if the
// leader hasn't published anything.
type Observation struct {
	Leader
	Value Payload `json:"-"`
}

type leaderWithValue struct {
	Leader
	Value json.RawMessage
	Seen  string
}

func (l leaderWithValue) observation() Observation { return Observation{l.Leader, Payload(l.Value)} }

// LeaderValue returns the current leader, with the value that it has published.
func (c *Client) LeaderValue(ctx context.Context, group string) (Observation, error) {
	answer, err := ask[leaderWithValue](ctx, c, "/v1/leader", fields{"user": group, "value": true}, 0)
	return answer.observation(), err
}

// Observe calls handle with the current leader and its published value, and again
// whenever either changes. It may skip changes that follow each other quickly.
// Observe runs until ctx ends, handle returns an error, or a relay rejects the
// request.
func (c *Client) Observe(ctx context.Context, group string, handle func(Observation) error) error {
	return c.ObserveScope(ctx, Scope{User: group}, handle)
}

// ObserveScope is like Observe, but accepts any Scope, such as a named role.
func (c *Client) ObserveScope(ctx context.Context, s Scope, handle func(Observation) error) error {
	body := s.fields().with(fields{"value": true})
	a := attempt{least: patience, deadline: never, expects: `"seen"`}
	for r := c.newRoute(); ; {
		var answer leaderWithValue
		err := r.post(ctx, "/v1/leader", body, a, &answer)
		if err != nil {
			err = r.retry(ctx, err)
		} else if answer.Seen != body["seen"] {
			a.wait = streamSilence // so a silent relay is noticed as soon as by Watch
			body["seen"], body["wait_ms"] = answer.Seen, a.wait.Milliseconds()
			err = handle(answer.observation())
		}
		if err != nil {
			return err
		}
	}
}
