package baton

import (
	"bufio"
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"time"
)

// A relay sends a line each second, and refuses a stream within 6 s, which the
// patience on top covers.
const streamSilence = 5 * time.Second

// Event is a change. Its Type tells which fields it has: leader, role, presence,
// state, false_claim, message, forgotten, reset or synced. Ignore other types.
type Event struct {
	Type         string `json:"type"`
	Revision     uint64 `json:"revision"`
	User         string `json:"user"`
	Room         string `json:"room"`   // instead of User
	Member       string `json:"member"` // in a room: the user of Device
	Role         string `json:"role"`
	Scope        string `json:"scope"`
	Device       string `json:"device"`
	Tab          string `json:"tab"`
	Session      uint64 `json:"session"`
	Epoch        uint64 `json:"epoch"`
	CurrentEpoch uint64 `json:"current_epoch"`
	Status       string `json:"status"`
	Key          string `json:"key"`
	Deleted      bool   `json:"deleted"`
	Sender       string `json:"sender"`
	Kind         string `json:"kind"`
	MessageID    string `json:"message_id"`
	DeviceKey    string `json:"device_key"`
	Reason       string `json:"reason"`
	// EndReason says why the previous term ended, or why a tab is away or offline.
	// WinReason says why the new holder won. Both are words of baton why, or empty.
	EndReason string `json:"end_reason"`
	WinReason string `json:"win_reason"`
	// Partition is its number if Device names a partition, and else nil.
	Partition *int `json:"partition"`
	// ID lets another watch go on after this event.
	ID string `json:"id"`
}

// WatchOptions narrow a watch. The zero value reports the whole namespace.
type WatchOptions struct {
	Users, Rooms, Types []string
	// After is the ID of the last event of a watch with the same options.
	After string
}

// Watch calls handle for each event, in order, and resumes at another relay
// without a gap. The event "reset" voids all earlier ones; the present leaders
// and tabs follow, and then "synced". Watch returns when ctx ends, handle
// returns an error, or the relay refuses the options or a fixed token.
func (c *Client) Watch(ctx context.Context, o WatchOptions, handle func(Event) error) error {
	query := url.Values{"user": o.Users, "room": o.Rooms}
	if len(o.Types) > 0 {
		query.Set("types", strings.Join(o.Types, ","))
	}
	for r := c.newRoute(); ; {
		byHandle, err := r.follow(ctx, "/v1/watch?"+query.Encode(), &o.After, handle)
		if !byHandle {
			err = r.retry(ctx, err)
		}
		if err != nil {
			return err
		}
	}
}

// follow reads one stream until that or handle fails, and advances after.
func (r *route) follow(ctx context.Context, path string, after *string, handle func(Event) error) (byHandle bool, err error) {
	a := attempt{wait: streamSilence, least: patience, deadline: never}
	token, err := r.begin(ctx, a)
	if err != nil {
		return false, err
	}
	stream, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(r.limit(a), cancel)
	defer func() {
		if silence.Stop(); stream.Err() != nil && ctx.Err() == nil {
			r.timedOut()
		}
	}()
	header := headerWith(token)
	if *after != "" {
		header.Set("Last-Event-ID", *after)
	}
	answer, err := r.send(stream, "GET", path, header, nil)
	if err != nil {
		return false, err
	}
	defer answer.Close()
	for lines, id, data := bufio.NewReader(answer), *after, ""; ; {
		silence.Reset(streamSilence)
		line, err := lines.ReadString('\n')
		silence.Stop()
		switch name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); {
		case err != nil:
			return false, r.noAnswer(err)
		case name == "id":
			id = value
		case name == "data":
			data = value
		case line == "\n" && data == "":
			*after = id
		case line == "\n":
			event, end := Event{ID: id}, &Error{}
			if err := json.Unmarshal([]byte(data), &event); err != nil {
				return false, r.noAnswer(err)
			}
			if event.Type == "end" {
				_ = json.Unmarshal([]byte(data), end)
				return false, end
			}
			*after, data = id, ""
			r.succeeded()
			if err := handle(event); err != nil {
				return true, err
			}
		}
	}
}
