package baton

import (
	"context"
	"encoding/json"
	"time"
)

const statePath = "/v1/state"

// Version is one value of a key in a user's shared state.
type Version struct {
	Key        string  `json:"key"`
	Revision   uint64  `json:"revision"`
	Value      Payload `json:"-"`
	Writer     string  `json:"writer"`
	WrittenMs  int64   `json:"written_ms"`
	TTLMs      int64   `json:"ttl_ms"`
	LeaderOnly bool    `json:"leader_only"`
	Deleted    bool    `json:"deleted"`
	Expired    bool    `json:"expired"`
}

// UnmarshalJSON reads a version as relays write it.
func (v *Version) UnmarshalJSON(text []byte) error {
	type plain Version
	wire := struct {
		*plain
		Text   json.RawMessage `json:"value"`
		Base64 []byte          `json:"value_base64"`
	}{plain: (*plain)(v)}
	err := json.Unmarshal(text, &wire)
	v.Value = payloadOf(wire.Text, wire.Base64)
	return err
}

// GetState returns a key's version, whose Revision is 0 if the key is absent.
func (c *Client) GetState(ctx context.Context, user, key string) (Version, error) {
	return ask[Version](ctx, c, statePath, fields{"op": "get", "user": user, "key": key}, 0)
}

// ListState returns the keys that begin with prefix, newest first.
func (c *Client) ListState(ctx context.Context, user, prefix string) ([]Version, error) {
	body := fields{"op": "list", "user": user}.with(fields{"prefix": prefix})
	answer, err := ask[struct{ Keys []Version }](ctx, c, statePath, body, 0)
	return answer.Keys, err
}

// StateVersions returns the kept versions of a key, newest first.
func (c *Client) StateVersions(ctx context.Context, user, key string) ([]Version, error) {
	body := fields{"op": "versions", "user": user, "key": key}
	answer, err := ask[struct{ Versions []Version }](ctx, c, statePath, body, 0)
	return answer.Versions, err
}

// WriteOptions are the conditions of a write. The zero value has none.
type WriteOptions struct {
	// IfRevision must be the key's revision, or 0 for an absent key.
	IfRevision *uint64
	// Epoch must be that of the user's leader.
	Epoch uint64
	// TTL lets the key expire.
	TTL time.Duration
	// LeaderOnly lets the key take only writes with the current epoch.
	LeaderOnly bool
	Order
}

func (c *Client) write(ctx context.Context, user string, o WriteOptions, more fields) (uint64, error) {
	body := o.fields(user).with(fields{
		"if_revision": o.IfRevision, "epoch": o.Epoch,
		"ttl_ms": o.TTL.Milliseconds(), "leader_only": o.LeaderOnly,
	})
	for name, value := range more {
		body[name] = value
	}
	answer, err := ask[struct{ Revision uint64 }](ctx, c, statePath, body, 0)
	return answer.Revision, err
}

// SetState writes a value as JSON, or a []byte as it is, and returns its revision.
func (c *Client) SetState(ctx context.Context, user, key string, value any, o WriteOptions) (uint64, error) {
	return c.write(ctx, user, o, fields{"op": "set", "key": key}.carrying("value", value))
}

// DeleteState returns the revision of the deletion, or 0 if the key was absent.
func (c *Client) DeleteState(ctx context.Context, user, key string, o WriteOptions) (uint64, error) {
	return c.write(ctx, user, o, fields{"op": "delete", "key": key})
}
