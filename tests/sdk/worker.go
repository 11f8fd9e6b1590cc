// Takes the orders of workers.py with the library for Go.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	baton "baton.example/baton.git/sdk/go"
)

type record = map[string]any

type order struct {
	N, Of, Count                     int
	Do, Group, Name                  string
	Secret, Keys, User, Header, Body string
	State                            any
	HoldMs                           int64 `json:"hold_ms"`
	StopMs                           int64 `json:"stop_ms"`
	CancelMs                         int64 `json:"cancel_ms"`
	Returns, Fails                   bool
	Args                             []any
	Options                          struct {
		TTLMs                                       int64   `json:"ttl_ms"`
		WaitMs                                      int64   `json:"wait_ms"`
		IfRevision                                  *uint64 `json:"if_revision"`
		LeaderOnly                                  bool    `json:"leader_only"`
		Keep                                        bool
		Name, Member                                string
		Slots, Priority, Weight                     int
		Epoch, Sequence                             uint64
		Device, To, Kind, ID, Writer, Prefix, After string
		Consistency                                 baton.Consistency
		Users, Rooms, Types, Features               []string
	}
}

var (
	client *baton.Client
	ends   sync.Map // by order: a function that takes a state
)

func nowUs() int64 {
	var t syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, 7, uintptr(unsafe.Pointer(&t)), 0)
	return t.Nano() / 1000
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func (o order) note(what string, parts ...record) {
	name := os.Getenv("WORKER")
	all := record{"what": what, "n": o.N, "at_us": nowUs(), "page": name, "device": name, "pid": os.Getpid()}
	for _, part := range parts {
		for name, value := range part {
			all[name] = value
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(all); err != nil {
		log.Fatal(err)
	}
}

func taken(value any) any {
	if one, _ := value.(record); one["hex"] != nil {
		raw, _ := hex.DecodeString(one["hex"].(string))
		return raw
	}
	return value
}

func shown(p baton.Payload) (value any) {
	if p.Decode(&value) != nil {
		return record{"hex": hex.EncodeToString(p)}
	}
	return value
}

func shownVersions(versions ...baton.Version) []record {
	all := []record{}
	for _, v := range versions {
		all = append(all, record{"key": v.Key, "revision": v.Revision, "value": shown(v.Value), "ttl_ms": v.TTLMs})
	}
	return all
}

func (o order) work(ctx context.Context, term *baton.Term) error {
	names := record{
		"term": fmt.Sprint(o.N, "-", term.Epoch), "epoch": term.Epoch,
		"scope": fmt.Sprint("job/", o.Group, "/", term.Slot),
	}
	ended := make(chan any, 1)
	ends.Store(o.N, func(state any) { ended <- state })
	o.note("begins", names, record{"slot": term.Slot, "state": shown(term.State())})
	defer o.note("right_ends", names)
	if o.State != nil {
		term.SetState(taken(o.State))
	}
	for last := nowUs() + o.HoldMs*1000; o.HoldMs == 0 || nowUs() < last; {
		until := nowUs() + term.Right().Microseconds()
		o.note("right", names, record{"from_us": nowUs(), "until_us": until, "by": "Right()"})
		select {
		case <-ctx.Done():
			return ctx.Err()
		case state := <-ended:
			if state != nil {
				return term.SetState(taken(state))
			}
			return nil
		case <-time.After(ms(o.Options.TTLMs / 40)):
		}
	}
	return nil
}

func (o order) lead(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends.Store(o.N, func(any) { cancel() })
	p := o.Options
	options := baton.LeadOptions{TTL: ms(p.TTLMs), Slots: p.Slots, Priority: p.Priority, Device: p.Device, Features: p.Features}
	for {
		err := client.Lead(ctx, o.Group, options, o.work)
		if o.HoldMs == 0 || err != nil && !errors.Is(err, baton.ErrTermEnded) {
			return err
		}
	}
}

func (o order) serve(ctx context.Context, term *baton.Term) error {
	names := record{
		"term": fmt.Sprint(o.N, "-", term.Partition, "-", nowUs()), "epoch": term.Epoch,
		"scope": fmt.Sprint("part/", o.Group, "/", term.Partition),
	}
	o.note("takes", names, record{"partition": term.Partition, "state": shown(term.State())})
	defer o.note("right_ends", names)
	if o.State == nil {
		o.State = []any{os.Getenv("WORKER"), term.Partition, term.Epoch}
	}
	term.SetState(o.State)
	if o.Fails {
		return errors.New("the work fails")
	}
	for !o.Returns {
		until := nowUs() + term.Right().Microseconds()
		o.note("right", names, record{"from_us": nowUs(), "until_us": until, "by": "Right()"})
		select {
		case <-ctx.Done():
			time.Sleep(ms(o.StopMs))
			return ctx.Err()
		case <-time.After(ms(o.Options.TTLMs / 4)):
		}
	}
	return nil
}

func (o order) share(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends.Store(o.N, func(any) { cancel() })
	p := o.Options
	options := baton.PartitionOptions{TTL: ms(p.TTLMs), Weight: p.Weight, Name: p.Name, Keep: p.Keep}
	return client.LeadPartitions(ctx, o.Group, o.Count, options, o.serve)
}

func names(list any) (all []string) {
	for _, one := range list.([]any) {
		all = append(all, one.(string))
	}
	return all
}

func (o order) callRoom(ctx context.Context, name string) (any, error) {
	room, args := client.Room(name), append(o.Args, nil, nil)
	word, _ := args[1].(string)
	switch o.Name {
	case "admit":
		return nil, room.Admit(ctx, word, names(args[2]), baton.MemberOptions{})
	case "remove":
		return nil, room.Remove(ctx, word, baton.MemberOptions{TTL: ms(o.Options.TTLMs)})
	case "leader":
		return client.Leader(ctx, baton.Scope{Room: name}, baton.Linearizable)
	case "presence":
		return room.Presence(ctx)
	case "send":
		return client.Send(ctx, baton.Message{Room: name, User: o.Options.Member, Data: args[1]})
	case "get_state":
		version, err := room.GetState(ctx, word)
		return shownVersions(version)[0], err
	case "list_state":
		versions, err := room.ListState(ctx, "")
		return shownVersions(versions...), err
	case "state_versions":
		versions, err := room.StateVersions(ctx, word)
		return shownVersions(versions...), err
	case "set_state":
		return room.SetState(ctx, word, args[2], baton.WriteOptions{})
	case "delete_state":
		return room.DeleteState(ctx, word, baton.WriteOptions{})
	case "forget":
		return nil, room.Forget(ctx)
	}
	return nil, errors.New("no such method")
}

func (o order) call(ctx context.Context) (any, error) {
	p, args := o.Options, append(o.Args, nil, nil)
	if group, ok := args[0].(record); ok {
		return o.callRoom(ctx, group["room"].(string))
	}
	user, _ := args[0].(string)
	word, _ := args[1].(string)
	scope := baton.Scope{User: user, Device: p.Device}
	once := baton.Order{ID: p.ID, Writer: p.Writer, Sequence: p.Sequence}
	message := baton.Message{User: user, Device: p.Device, To: p.To, Kind: p.Kind, Data: taken(args[1]), Order: once}
	write := baton.WriteOptions{IfRevision: p.IfRevision, Epoch: p.Epoch, TTL: ms(p.TTLMs), LeaderOnly: p.LeaderOnly, Order: once}
	switch o.Name {
	case "leader":
		return client.Leader(ctx, scope, p.Consistency)
	case "leaders":
		return client.Leaders(ctx, names(args[0]), p.Consistency)
	case "verify":
		return client.Verify(ctx, scope, uint64(args[1].(float64)))
	case "presence":
		return client.Presence(ctx, user)
	case "send":
		return client.Send(ctx, message)
	case "request":
		answer, err := client.Request(ctx, message, ms(p.WaitMs))
		return shown(answer), err
	case "get_state":
		version, err := client.GetState(ctx, user, word)
		if version.Revision == 0 {
			return nil, err
		}
		return shownVersions(version)[0], err
	case "list_state":
		versions, err := client.ListState(ctx, user, p.Prefix)
		return shownVersions(versions...), err
	case "state_versions":
		versions, err := client.StateVersions(ctx, user, word)
		return shownVersions(versions...), err
	case "set_state":
		return client.SetState(ctx, user, word, taken(args[2]), write)
	case "delete_state":
		return client.DeleteState(ctx, user, word, write)
	case "handoff":
		return client.Handoff(ctx, baton.Move{Scope: scope, Epoch: p.Epoch})
	case "demote":
		return client.Demote(ctx, baton.Move{Scope: scope, Epoch: p.Epoch, Reason: word})
	case "forget":
		return nil, client.Forget(ctx, user)
	case "revoke":
		return nil, client.Revoke(ctx, scope, ms(p.TTLMs))
	}
	return nil, errors.New("no such method")
}

func (o order) sign() (any, error) {
	key, err := baton.SecretKey(o.Secret)
	if o.Keys != "" {
		key, err = baton.ParseKeys([]byte(o.Keys))
	}
	if err != nil {
		return nil, err
	}
	return key.SignToken(baton.Claims{User: o.User, Namespace: "acme", Permissions: []string{"baton:backend"}})
}

func (o order) obey(ctx context.Context) (any, error) {
	switch o.Do {
	case "lead":
		return nil, o.lead(ctx)
	case "share":
		return nil, o.share(ctx)
	case "end":
		end, _ := ends.Load(o.Of)
		end.(func(any))(o.State)
		return nil, nil
	case "watch":
		options := baton.WatchOptions{Users: o.Options.Users, Rooms: o.Options.Rooms, Types: o.Options.Types, After: o.Options.After}
		return nil, client.Watch(ctx, options, func(e baton.Event) error {
			o.note("event", record{"event": e})
			return nil
		})
	case "sign":
		return o.sign()
	case "hook":
		return baton.CheckWebhook(o.Secret, o.Header, []byte(o.Body)), nil
	}
	if o.CancelMs > 0 {
		hasty, cancel := context.WithTimeout(ctx, ms(o.CancelMs))
		defer cancel()
		return o.call(hasty)
	}
	return o.call(ctx)
}

func described(err error) record {
	var e *baton.Error
	if errors.As(err, &e) {
		return record{"status": e.Status, "code": e.Code, "revision": e.Revision, "message": e.Message}
	}
	for status, known := range map[string]error{
		"handoff": baton.ErrHandoff, "lost": baton.ErrLost,
		"expired": baton.ErrExpired, "cancelled": context.Canceled,
	} {
		if errors.Is(err, known) {
			return record{"status": status}
		}
	}
	return record{"status": "other", "message": err.Error()}
}

func main() {
	var options baton.Options
	if os.Getenv("IMPATIENT") != "" {
		options.Timeout = 3 * time.Second
	}
	if file := os.Getenv("TOKEN_FILE"); file != "" {
		options.TokenFunc = func(context.Context) (string, error) {
			token, err := os.ReadFile(file)
			if string(token) == "hang" {
				select {}
			}
			return string(token), err
		}
	}
	if os.Getenv("REPORTS") != "" {
		options.OnError = func(err error) { order{}.note("report", record{"message": err.Error()}) }
	}
	switch os.Getenv("OWN_CLIENT") {
	case "plain":
		options.HTTPClient = &http.Client{Transport: &http.Transport{}}
	case "default":
		options.HTTPClient = http.DefaultClient
	}
	var err error
	if client, err = baton.New(options); err != nil {
		log.Fatal(err)
	}
	for orders := json.NewDecoder(os.Stdin); ; {
		var o order
		if err := orders.Decode(&o); err != nil {
			log.Fatal(err)
		}
		go func() {
			if value, err := o.obey(context.Background()); err != nil {
				o.note("result", record{"error": described(err)})
			} else {
				o.note("result", record{"value": value})
			}
		}()
	}
}
