package baton

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A relay sends a line each second, and refuses a stream within 6 s.
const (
	streamSilence = 5 * time.Second
	streamStart   = 7 * time.Second
)

// Event is a change. Its Type tells which fields it has: leader, presence,
// state, false_claim, forgotten, reset or synced. Ignore other types.
type Event struct {
	Type         string `json:"type"`
	Revision     uint64 `json:"revision"`
	User         string `json:"user"`
	Scope        string `json:"scope"`
	Device       string `json:"device"`
	Tab          string `json:"tab"`
	Session      uint64 `json:"session"`
	Epoch        uint64 `json:"epoch"`
	CurrentEpoch uint64 `json:"current_epoch"`
	Status       string `json:"status"`
	Key          string `json:"key"`
	Deleted      bool   `json:"deleted"`
	Reason       string `json:"reason"`
	// Partition is its number if Device names a partition, and else nil.
	Partition *int `json:"partition"`
	// ID lets another watch go on after this event.
	ID string `json:"id"`
}

// WatchOptions narrow a watch. The zero value reports the whole namespace.
type WatchOptions struct {
	Users, Types []string
	// After is the ID of the last event of a watch with the same options.
	After string
}

// Watch calls handle for each event, in order, and resumes at another relay
// without a gap. The event "reset" voids all earlier ones; the present leaders
// and tabs follow, and then "synced". Watch returns when ctx ends, handle
// returns an error, or the relay refuses the token or the options.
func (c *Client) Watch(ctx context.Context, o WatchOptions, handle func(Event) error) error {
	query := url.Values{"user": o.Users}
	if len(o.Types) > 0 {
		query.Set("types", strings.Join(o.Types, ","))
	}
	w := watch{route: c.newRoute(c.relay.Load()), path: "/v1/watch?" + query.Encode(), id: o.After}
	for {
		var stopped error
		err := w.follow(ctx, func(e Event) bool {
			stopped = handle(e)
			return stopped == nil
		})
		if stopped != nil {
			return stopped
		}
		if err = w.retry(ctx, err); err != nil {
			return err
		}
	}
}

type watch struct {
	*route
	path, id string
}

// follow reads one stream until it fails, or yield returns false.
func (w *watch) follow(ctx context.Context, yield func(Event) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(streamStart, cancel)
	defer silence.Stop()
	header := http.Header{}
	if w.id != "" {
		header.Set("Last-Event-ID", w.id)
	}
	answer, err := w.begin(ctx, "GET", w.path, header, nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	lines := bufio.NewReader(answer.Body)
	for id, data := w.id, ""; ; {
		silence.Reset(streamSilence)
		line, err := lines.ReadString('\n')
		silence.Stop()
		if err != nil {
			return noAnswer(w.url(), err)
		}
		switch name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); {
		case name == "id":
			id = value
		case name == "data":
			data = value
		case line == "\n" && data == "":
			w.id = id
		case line == "\n":
			event := Event{ID: id}
			if err := json.Unmarshal([]byte(data), &event); err != nil {
				return noAnswer(w.url(), err)
			}
			if event.Type == "end" {
				end := &Error{}
				_ = json.Unmarshal([]byte(data), end)
				return end
			}
			w.id, data = id, ""
			w.succeeded()
			if !yield(event) {
				return nil
			}
		}
	}
}
