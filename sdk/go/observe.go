package baton

import (
	"context"
	"encoding/json"
)

// Observation is a group's leader, with the value that it has published in this
// term, or nil.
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

// LeaderValue returns who leads a group, and what that leader has published.
func (c *Client) LeaderValue(ctx context.Context, group string) (Observation, error) {
	answer, err := ask[leaderWithValue](ctx, c, "/v1/leader", fields{"user": group, "value": true}, 0)
	return answer.observation(), err
}

// Observe calls handle at once, and whenever the group's leader or its value has
// changed. Of several quick changes, it may report only the last. Observe returns
// when ctx ends, handle returns an error, or a relay refuses the request.
func (c *Client) Observe(ctx context.Context, group string, handle func(Observation) error) error {
	return c.ObserveScope(ctx, Scope{User: group}, handle)
}

// ObserveScope is Observe for any scope, such as a role.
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
