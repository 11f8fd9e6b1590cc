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

// Event is an event from Watch. Type determines which fields are set, and is
// leader, role, presence, state, false_claim, message, forgotten, reset or
// synced. Ignore other types, because newer relays may add more.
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
	// EndReason says why the previous term ended, or why a tab is away or
	// offline. WinReason says why the new leader won. Both use the same words as
	// "baton why", and may be empty.
	EndReason string `json:"end_reason"`
	WinReason string `json:"win_reason"`
	// Partition is the partition number if the event is about a partition, and
	// nil otherwise.
	Partition *int `json:"partition"`
	// ID identifies the event. Pass it as WatchOptions.After to resume a watch.
	ID string `json:"id"`
}

// WatchOptions filter a watch. The zero value reports the whole namespace.
type WatchOptions struct {
	Users, Rooms, Types []string
	// After resumes after the event with this ID, which must come from a watch
	// with the same filters.
	After string
}

// Watch calls handle for each event in order, and reconnects without losing any.
// After a "reset" event, discard what you have learned so far. The stream then
// describes the current leaders and tabs, followed by a "synced" event.
//
// Watch runs until ctx ends, handle returns an error, or a relay rejects the
// options or a fixed token.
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
