package baton

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// A relay may work this long on an operator's verb before it answers.
const operatorWait = 30 * time.Second

// Scope identifies an election. User is the name of a user, lock or election. Set
// Room instead for a room, and add Device for the election on one device.
type Scope struct{ User, Device, Room string }

// Apps write a Scope without field names, so it can't get more fields. Instead,
// Device holds a kind and its two parameters, parted by a byte that no name has.
const scopeMark = "\x00"

// PartitionScope identifies a partition, for Leader, Verify and Demote. Don't
// interpret the Device field of the result.
func PartitionScope(group string, partition int) Scope {
	return Scope{User: group, Device: fmt.Sprint("partition", scopeMark, partition, scopeMark)}
}

// SlotScope identifies a slot of a pool, for Leader, Verify and Demote. Pass ""
// for the default pool.
func SlotScope(group, pool string, slot int) Scope {
	return Scope{User: group, Device: fmt.Sprint("slot", scopeMark, slot, scopeMark, pool)}
}

// RoleScope identifies the election that browser tabs join with lead(role),
// within a user, room or device.
func RoleScope(of Scope, role string) Scope {
	of.Device = "role" + scopeMark + of.Device + scopeMark + role
	return of
}

func (s Scope) fields() fields {
	body := fields{}.with(fields{"user": s.User, "room": s.Room})
	p := strings.SplitN(s.Device, scopeMark, 3)
	if len(p) == 3 && p[0] == "role" {
		body["role"] = p[2] // also an empty name, which must not mean the group's baton
		return body.with(fields{"device": p[1]})
	}
	if len(p) == 3 && (p[0] == "partition" || p[0] == "slot") {
		return body.with(fields{p[0]: json.Number(p[1]), "pool": p[2]})
	}
	return body.with(fields{"device": s.Device})
}

// Tab is a browser tab or a server-side worker.
type Tab struct {
	Device  string `json:"device"`
	Tab     string `json:"tab"`
	Session uint64 `json:"session"`
	User    string `json:"user"` // only in a room
}

// Leader describes an election: Holder is the leader, and Backup is the next
// candidate. If there is no leader, Holder is nil and Epoch is 0.
type Leader struct {
	User        string `json:"user"`
	Room        string `json:"room"`
	Holder      *Tab   `json:"holder"`
	Backup      *Tab   `json:"backup"`
	Epoch       uint64 `json:"epoch"`
	SinceMs     int64  `json:"since_ms"`
	HandingOver bool   `json:"handing_over"`
	// Hint lists the group's named roles, if you didn't specify a role and there
	// is no leader.
	Hint string `json:"hint,omitempty"`
	// AgeMs and AgeUnknown are set only for stale reads.
	AgeMs      int64 `json:"age_ms"`
	AgeUnknown bool  `json:"age_unknown"`
}

// Consistency determines how fresh a read must be. A Stale read may be outdated,
// but works even when the cluster has lost its majority.
type Consistency string

const (
	Linearizable Consistency = "linearizable"
	Stale        Consistency = "stale" // needs no majority
)

// Leader returns the current leader of an election. Concurrent calls about users
// are batched automatically.
func (c *Client) Leader(ctx context.Context, s Scope, how Consistency) (Leader, error) {
	var answer Leader
	err := c.read(ctx, &read{
		scope: s, consistency: how,
		path: "/v1/leader", body: s.fields().with(fields{"consistency": string(how)}), out: &answer,
		accept: func(listed Leader) bool {
			answer = listed
			return true
		},
	})
	return answer, err
}

// Leaders returns the leaders of up to 1,000 users, in the same order.
func (c *Client) Leaders(ctx context.Context, users []string, how Consistency) ([]Leader, error) {
	body := fields{"users": append([]string{}, users...)}.with(fields{"consistency": string(how)})
	answer, err := ask[struct{ Leaders []Leader }](ctx, c, "/v1/leader", body, 0)
	return answer.Leaders, err
}

// Verify reports whether epoch is the fencing token of the current leader.
func (c *Client) Verify(ctx context.Context, s Scope, epoch uint64) (bool, error) {
	body := s.fields()
	body["epoch"] = epoch
	var answer struct{ Valid bool }
	err := c.read(ctx, &read{
		scope: s, path: "/v1/verify", body: body, out: &answer,
		// Only /v1/verify records a false claim, so a list can only confirm an epoch.
		accept: func(listed Leader) bool {
			answer.Valid = listed.Holder != nil && listed.Epoch == epoch
			return answer.Valid
		},
	})
	return answer.Valid, err
}

// Device is an online device of a user or room.
type Device struct {
	User         string         `json:"user"` // only in a room
	Device       string         `json:"device"`
	Presence     string         `json:"presence"` // active, away or frozen
	Tab          string         `json:"tab"`      // its leader
	Epoch        uint64         `json:"epoch"`
	Tabs         int            `json:"tabs"`
	Sessions     []Tab          `json:"sessions"` // without Device
	Activity     string         `json:"activity"`
	Capabilities map[string]any `json:"capabilities"`
	Features     []string       `json:"features"`
}

// HeldRole is a named role and its current leader.
type HeldRole struct {
	Role   string `json:"role"`
	Scope  string `json:"scope"` // group or device
	User   string `json:"user"`  // only in a room
	Device string `json:"device"`
	Tab    string `json:"tab"`
	Epoch  uint64 `json:"epoch"`
}

// Presence lists online devices, and the roles that they lead. Stale is true if
// the cluster has lost its majority, so the lists may be outdated.
type Presence struct {
	Devices []Device   `json:"devices"`
	Stale   bool       `json:"stale"`
	Roles   []HeldRole `json:"roles"`
}

// Presence returns the user's online devices, and the roles that they lead.
func (c *Client) Presence(ctx context.Context, user string) (Presence, error) {
	return c.presence(ctx, fields{"user": user})
}

func (c *Client) presence(ctx context.Context, group fields) (Presence, error) {
	return ask[Presence](ctx, c, "/v1/presence", group, 5*time.Second)
}

// Message is a message or request to browser tabs. By default, a message goes to
// all of the user's devices.
type Message struct {
	User, Device, Tab string
	// Room sends to all members of a room, or to one member if User is also set.
	Room string
	// To sends to only the "leader" or the "backup" (the next candidate). Such a
	// message isn't retained for offline devices.
	To string
	// Role sends to only the leader of this role. Add Device for a role that is
	// elected per device. Such a message isn't retained either.
	Role string
	// Data is encoded as JSON, except for a []byte, which is sent unchanged.
	Data          any
	Kind, Urgency string
	Order
}

// Order makes retries safe: Baton applies writes with the same ID only once. If
// ID is empty, the client generates a random ID.
type Order struct {
	ID string
	// Writer and Sequence preserve the order of your writes, even if a proxy
	// delays a request.
	Writer   string
	Sequence uint64
}

func (o Order) stamp(body fields) fields {
	if o.ID == "" {
		o.ID = newID()
	}
	return body.with(fields{"id": o.ID, "writer": o.Writer, "sequence": o.Sequence})
}

func (m Message) fields() fields {
	body := m.stamp(Scope{User: m.User, Device: m.Device, Room: m.Room}.fields()).carrying("data", m.Data)
	return body.with(fields{"tab": m.Tab, "to": m.To, "role": m.Role, "kind": m.Kind, "urgency": m.Urgency})
}

// Sent confirms a message. Correlation is the ID that browser tabs see on it.
type Sent struct {
	ID          string `json:"id"`
	Correlation string `json:"correlation"`
	Revision    uint64 `json:"revision"`
	Repeated    bool   `json:"repeated"`
}

// Send sends a message to browser tabs.
func (c *Client) Send(ctx context.Context, m Message) (Sent, error) {
	return ask[Sent](ctx, c, "/v1/send", m.fields(), 0)
}

// Request sends a request to one browser tab, and waits up to wait for the result
// of its respond handler. Set Role to ask the leader of a named role. By default,
// the request goes to the leader of lead("user").
func (c *Client) Request(ctx context.Context, m Message, wait time.Duration) (Payload, error) {
	if m.To == "" && m.Device == "" {
		m.To = "leader"
	}
	body := m.fields()
	body["wait_ms"] = wait.Milliseconds()
	answer, err := ask[struct {
		Data   json.RawMessage
		Base64 []byte `json:"data_base64"`
	}](ctx, c, "/v1/send", body, wait)
	return payloadOf(answer.Data, answer.Base64), err
}

// Move describes a hand-off or a demotion.
type Move struct {
	Scope
	// Epoch restricts the call to the leader with this epoch. Default: the
	// current leader.
	Epoch uint64
	// To is the session that should lead after a hand-off. Default: the next
	// candidate.
	To uint64
	// Reason is required for a demotion, and is recorded in the history.
	Reason string
}

// move always names an epoch, so that a retry can't move the baton twice.
func (c *Client) move(ctx context.Context, path string, m Move) (uint64, error) {
	if m.Epoch == 0 {
		leader, err := c.Leader(ctx, m.Scope, Linearizable)
		if err != nil {
			return 0, err
		}
		if m.Epoch = leader.Epoch; m.Epoch == 0 {
			return 0, &Error{Status: "NOT_FOUND", Code: 404, Message: "this scope has no holder"}
		}
	}
	body := m.fields().with(fields{"epoch": m.Epoch, "to": m.To, "reason": m.Reason})
	answer, err := ask[struct{ Epoch uint64 }](ctx, c, path, body, operatorWait)
	return answer.Epoch, err
}

// Handoff asks the leader to hand over gracefully, and returns the new leader's
// epoch.
func (c *Client) Handoff(ctx context.Context, m Move) (uint64, error) {
	return c.move(ctx, "/v1/handoff", m)
}

// Demote replaces the leader without waiting for its cooperation, and returns the
// new leader's epoch.
func (c *Client) Demote(ctx context.Context, m Move) (uint64, error) {
	return c.move(ctx, "/v1/demote", m)
}

// Forget erases a user's data.
func (c *Client) Forget(ctx context.Context, user string) error {
	return c.newRoute().call(ctx, "/v1/forget", fields{"user": user}, operatorWait, c.options.Timeout, &struct{}{})
}

// Revoke revokes all tokens issued so far to a user or device. The revocation
// lasts for ttl, or for 30 days if ttl is 0.
func (c *Client) Revoke(ctx context.Context, s Scope, ttl time.Duration) error {
	body := s.fields().with(fields{"ttl_ms": ttl.Milliseconds()})
	return c.newRoute().call(ctx, "/v1/revoke", body, 2*time.Second, c.options.Timeout, &struct{}{})
}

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

// UnmarshalJSON decodes a version from a relay's response.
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

// GetState reads a key of the shared state. The Revision is 0 if the key doesn't
// exist.
func (c *Client) GetState(ctx context.Context, user, key string) (Version, error) {
	return ask[Version](ctx, c, statePath, fields{"op": "get", "user": user, "key": key}, 0)
}

// ListState returns the keys that begin with prefix, with their values, most
// recently written first.
func (c *Client) ListState(ctx context.Context, user, prefix string) ([]Version, error) {
	return c.list(ctx, fields{"user": user}, prefix)
}

func (c *Client) list(ctx context.Context, group fields, prefix string) ([]Version, error) {
	body := group.with(fields{"op": "list", "prefix": prefix})
	answer, err := ask[struct{ Keys []Version }](ctx, c, statePath, body, 0)
	return answer.Keys, err
}

// StateVersions returns the recent versions of a key, newest first.
func (c *Client) StateVersions(ctx context.Context, user, key string) ([]Version, error) {
	return c.versions(ctx, fields{"op": "versions", "user": user, "key": key})
}

func (c *Client) versions(ctx context.Context, body fields) ([]Version, error) {
	answer, err := ask[struct{ Versions []Version }](ctx, c, statePath, body, 0)
	return answer.Versions, err
}

// WriteOptions are options for SetState and DeleteState. The zero value writes
// unconditionally.
type WriteOptions struct {
	// IfRevision writes only if the key has this revision (compare-and-set).
	// Point it at 0 for a key that must not exist.
	IfRevision *uint64
	// Epoch, unless 0, writes only if it is the current leader's epoch. Add Role,
	// Partition or Slot if the epoch belongs to such an election.
	Epoch           uint64
	Partition, Slot *int
	Pool, Role      string
	// Term writes only if this term is still current. It overrides the five
	// fields above, and must belong to the same group as the key.
	Term *Term
	// TTL deletes the key after this time.
	TTL time.Duration
	// LeaderOnly makes the key accept only writes with the current leader's epoch
	// from now on.
	LeaderOnly bool
	Order
}

func (c *Client) write(ctx context.Context, body fields, o WriteOptions) (uint64, error) {
	if o.Term != nil {
		s := o.Term.scope()
		if own := s.fields(); body["user"] != own["user"] || body["room"] != own["room"] {
			return 0, fmt.Errorf("baton: a term of %q fences only the state of that group", o.Term.session.group)
		}
		o.Epoch, o.Partition, o.Slot, o.Pool, o.Role = o.Term.Epoch, nil, nil, "", ""
		body.with(s.fields())
	}
	body.with(fields{"partition": o.Partition, "slot": o.Slot, "pool": o.Pool, "role": o.Role})
	body.with(fields{"if_revision": o.IfRevision, "epoch": o.Epoch, "leader_only": o.LeaderOnly})
	body.with(fields{"ttl_ms": o.TTL.Milliseconds()})
	answer, err := ask[Version](ctx, c, statePath, o.stamp(body), 0)
	return answer.Revision, err
}

// SetState writes a key of the shared state, and returns its new revision. The
// value is encoded as JSON, except for a []byte, which is stored unchanged.
func (c *Client) SetState(ctx context.Context, user, key string, value any, o WriteOptions) (uint64, error) {
	return c.write(ctx, fields{"op": "set", "user": user, "key": key}.carrying("value", value), o)
}

// DeleteState deletes a key. It returns the revision of the deletion, or 0 if the
// key didn't exist.
func (c *Client) DeleteState(ctx context.Context, user, key string, o WriteOptions) (uint64, error) {
	return c.write(ctx, fields{"op": "delete", "user": user, "key": key}, o)
}
