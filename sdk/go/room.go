package baton

import (
	"context"
	"time"
)

// Room is a handle for a room that several users share. For calls that Room
// lacks, set the Room field of a Scope or Message.
type Room struct {
	client *Client
	name   string
}

// Room returns a handle for the named room, without contacting Baton.
func (c *Client) Room(name string) Room { return Room{c, name} }

// MemberOptions are options for Admit and Remove.
type MemberOptions struct {
	// TTL expires the admission or removal after this time. The user's token then
	// determines access again.
	TTL time.Duration
	Order
}

func (r Room) change(ctx context.Context, path string, body fields, o MemberOptions) error {
	body.with(fields{"room": r.name, "ttl_ms": o.TTL.Milliseconds()})
	_, err := ask[struct{}](ctx, r.client, path, o.stamp(body), 0)
	return err
}

// Admit allows a user to join the room, or replaces the user's permissions there.
// rights must include "read", and can include "write", "send" and "lead".
func (r Room) Admit(ctx context.Context, user string, rights []string, o MemberOptions) error {
	return r.change(ctx, "/v1/admit", fields{"user": user, "rights": rights}, o)
}

// Remove removes a user from the room until the next Admit, even if the user's
// token grants access.
func (r Room) Remove(ctx context.Context, user string, o MemberOptions) error {
	return r.change(ctx, "/v1/remove", fields{"user": user}, o)
}

// Presence returns the devices that are currently in the room.
func (r Room) Presence(ctx context.Context) (Presence, error) {
	return r.client.presence(ctx, fields{"room": r.name})
}

// Lead is like Client.Lead, and needs a Role.
func (r Room) Lead(ctx context.Context, o LeadOptions, work Work) error {
	o.inRoom = true
	return r.client.Lead(ctx, r.name, o, work)
}

// Lock is like Client.Lock, and needs a Role.
func (r Room) Lock(ctx context.Context, o LeadOptions, work Work) error {
	o.inRoom = true
	return r.client.Lock(ctx, r.name, o, work)
}

// Elector is like Client.Elector, and needs a Role.
func (r Room) Elector(o ElectorOptions) *Elector {
	o.inRoom = true
	return r.client.Elector(r.name, o)
}

// Forget erases the room's data.
func (r Room) Forget(ctx context.Context) error {
	_, err := ask[struct{}](ctx, r.client, "/v1/forget", fields{"room": r.name}, operatorWait)
	return err
}

// GetState is like Client.GetState.
func (r Room) GetState(ctx context.Context, key string) (Version, error) {
	return ask[Version](ctx, r.client, statePath, fields{"op": "get", "room": r.name, "key": key}, 0)
}

// ListState is like Client.ListState.
func (r Room) ListState(ctx context.Context, prefix string) ([]Version, error) {
	return r.client.list(ctx, fields{"room": r.name}, prefix)
}

// StateVersions is like Client.StateVersions.
func (r Room) StateVersions(ctx context.Context, key string) ([]Version, error) {
	return r.client.versions(ctx, fields{"op": "versions", "room": r.name, "key": key})
}

// SetState is like Client.SetState.
func (r Room) SetState(ctx context.Context, key string, value any, o WriteOptions) (uint64, error) {
	return r.client.write(ctx, fields{"op": "set", "room": r.name, "key": key}.carrying("value", value), o)
}

// DeleteState is like Client.DeleteState.
func (r Room) DeleteState(ctx context.Context, key string, o WriteOptions) (uint64, error) {
	return r.client.write(ctx, fields{"op": "delete", "room": r.name, "key": key}, o)
}
