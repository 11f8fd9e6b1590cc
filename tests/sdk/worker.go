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
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	baton "baton.example/baton.git/sdk/go"
)

type record = map[string]any

type order struct {
	N, Of, Count, Failures, Partition   int
	Do, Group, Name, Job, Date, Key, To string
	Secret, Keys, User, Header, Body    string
	State, Value                        any
	HoldMs                              int64 `json:"hold_ms"`
	StopMs                              int64 `json:"stop_ms"`
	CancelMs                            int64 `json:"cancel_ms"`
	inRoom                              bool  // Group is a room
	BlockMs                             int64 `json:"block_ms"`
	Safe, Quits, Nested, Handle         bool
	Returns, Fails                      bool
	Args                                []any
	Options                             struct {
		TTLMs                                       int64   `json:"ttl_ms"`
		StopTimeoutMs                               int64   `json:"stop_timeout_ms"`
		EveryMs                                     int64   `json:"every_ms"`
		WaitMs                                      *int64  `json:"wait_ms"`
		MaxRunMs                                    int64   `json:"max_run_ms"`
		BackoffMs                                   *int64  `json:"backoff_ms"`
		SkipBusy                                    bool    `json:"skip_busy"`
		TimeZone                                    string  `json:"time_zone"`
		IfRevision                                  *uint64 `json:"if_revision"`
		LeaderOnly                                  bool    `json:"leader_only"`
		Partition, Slot                             *int
		Value                                       any
		Keep, Skip, Retry, Repartition              bool
		Name, Member, Key, Pool, Role               string
		Slots, Priority, Weight, Attempts           int
		Epoch, Sequence                             uint64
		Device, To, Kind, ID, Writer, Prefix, After string
		Consistency                                 baton.Consistency
		Users, Rooms, Types, Features               []string
	}
}

var (
	client   *baton.Client
	ends     sync.Map // by order: a function that takes a state
	terms    sync.Map // by order and partition: the latest term
	electors sync.Map // by order

	errWork = errors.New("the work fails")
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

func shownLeader(leader baton.Observation) record {
	return record{"holder": leader.Holder, "epoch": leader.Epoch, "value": shown(leader.Value)}
}

func shownVersions(versions ...baton.Version) []record {
	all := []record{}
	for _, v := range versions {
		all = append(all, record{"key": v.Key, "revision": v.Revision, "value": shown(v.Value), "ttl_ms": v.TTLMs})
	}
	return all
}

func (o order) work(ctx context.Context, term *baton.Term) error {
	return o.run(ctx, &baton.Run{Term: term})
}

func (o order) run(ctx context.Context, run *baton.Run) error {
	term := run.Term
	terms.Store([2]int{o.N, 0}, term)
	names := record{
		"term": fmt.Sprint(o.N, "-", term.Epoch), "epoch": term.Epoch,
		"scope": fmt.Sprint("job/", o.Group, "/", term.Slot),
	}
	ended := make(chan any, 1)
	if o.Do != "elect" {
		ends.Store(o.N, func(state any) { ended <- state })
	}
	o.note("begins", names, record{"slot": term.Slot, "state": shown(term.State()), "key": run.Key, "attempt": run.Attempt})
	defer o.note("right_ends", names)
	if o.State != nil {
		term.SetState(taken(o.State))
	}
	if o.BlockMs > 0 {
		time.Sleep(ms(o.BlockMs))
		return nil
	}
	if o.Nested {
		return client.Lock(ctx, o.Group, o.leadOptions(), idle)
	}
	var held <-chan time.Time
	if o.HoldMs > 0 {
		held = time.After(ms(o.HoldMs))
	}
	for {
		until := nowUs() + term.Right().Microseconds()
		o.note("right", names, record{"from_us": nowUs(), "until_us": until, "by": "Right()"})
		select {
		case <-ctx.Done():
			if time.Sleep(ms(o.StopMs)); o.Quits {
				return nil
			}
			return ctx.Err()
		case state := <-ended:
			if state != nil {
				return term.SetState(taken(state))
			}
			return nil
		case <-held:
			if o.Fails && o.Do == "elect" {
				return errWork
			}
			return nil
		case <-time.After(ms(o.Options.TTLMs / 40)):
		}
	}
}

func (o order) leadOptions() baton.LeadOptions {
	p := o.Options
	options := baton.LeadOptions{
		TTL: ms(p.TTLMs), StopTimeout: ms(p.StopTimeoutMs), Slots: p.Slots, Pool: p.Pool,
		Priority: p.Priority, Device: p.Device, Features: p.Features, Role: p.Role, MaxRun: ms(p.MaxRunMs),
	}
	if p.WaitMs != nil {
		options.Wait = ms(*p.WaitMs)
	}
	return options
}

func (o order) tries() bool { return o.Options.WaitMs != nil && *o.Options.WaitMs == 0 }

func (o order) lead(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends.Store(o.N, func(any) { cancel() })
	work := func(ctx context.Context, term *baton.Term) error {
		if err := o.work(ctx, term); err != nil || !o.Fails {
			return err
		}
		return errWork
	}
	if o.Safe {
		return o.lock(ctx, work)
	}
	if o.inRoom {
		return client.Room(o.Group).Lead(ctx, o.leadOptions(), work)
	}
	lead := client.Lead
	if o.tries() {
		lead = client.TryLead
	}
	for {
		err := lead(ctx, o.Group, o.leadOptions(), work)
		if o.HoldMs == 0 || err != nil && !errors.Is(err, baton.ErrTermEnded) {
			return err
		}
	}
}

func (o order) lock(ctx context.Context, work baton.Work) error {
	options := o.leadOptions()
	if o.tries() {
		options.Wait = -1
	}
	if o.inRoom {
		return client.Room(o.Group).Lock(ctx, options, work)
	}
	if !o.Handle {
		return client.Lock(ctx, o.Group, options, work)
	}
	lock, err := client.Acquire(ctx, o.Group, options)
	if err != nil {
		return err
	}
	if err = work(lock.Context(), lock.Term); errors.Is(err, context.Canceled) {
		err = lock.Check()
	}
	if lost := lock.Release(); lost != nil {
		return lost
	}
	return err
}

func (o order) once(ctx context.Context) (any, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends.Store(o.N, func(any) { cancel() })
	p, lock := o.Options, o.leadOptions()
	options := baton.OnceOptions{
		Key: p.Key, Every: ms(p.EveryMs), Attempts: p.Attempts, Skip: p.Skip, SkipBusy: p.SkipBusy,
		Wait: lock.Wait, TTL: lock.TTL, StopTimeout: lock.StopTimeout, Device: lock.Device, MaxRun: lock.MaxRun,
	}
	if p.BackoffMs != nil {
		if options.Backoff = ms(*p.BackoffMs); options.Backoff == 0 {
			options.Backoff = -1
		}
	}
	if p.TimeZone != "" {
		var err error
		if options.Location, err = time.LoadLocation(p.TimeZone); err != nil {
			return nil, err
		}
	}
	if o.tries() {
		options.Wait = -1
	}
	if day, err := time.Parse("2006-01-02", o.Date); err == nil {
		options.Key = baton.Date(day)
	}
	o.Group = o.Job
	var ran atomic.Bool
	work := func(ctx context.Context, run *baton.Run) error {
		ran.Store(true)
		if err := o.run(ctx, run); err != nil || !o.Fails {
			return err
		}
		return errWork
	}
	if o.Safe {
		err := client.RunOnce(ctx, o.Job, options, work)
		return record{"ran": ran.Load()}, err
	}
	result, err := client.Once(ctx, o.Job, options, work)
	if errors.Is(err, baton.ErrNoAttempts) {
		// Go returns the error that the other libraries report.
		order{}.note("report", record{"message": err.Error()})
		return result, nil
	}
	return result, err
}

func (o order) elect(ctx context.Context) error {
	ended := make(chan any, 1)
	ends.Store(o.N, func(state any) { ended <- state })
	options := baton.ElectorOptions{
		LeadOptions: o.leadOptions(), Value: o.Options.Value, OnElected: o.work,
		OnLost: func(reason error) { o.note("lost", record{"reason": described(reason)["status"]}) },
	}
	elector := client.Elector(o.Group, options)
	if o.inRoom {
		elector = client.Room(o.Group).Elector(options)
	}
	electors.Store(o.N, elector)
	if err := elector.Start(ctx); err != nil {
		return err
	}
	defer elector.Stop()
	state := <-ended
	if term := elector.Term(); term != nil && state != nil {
		return term.SetState(taken(state))
	}
	return nil
}

func (o order) useTerm(ctx context.Context) (any, error) {
	latest, found := terms.Load([2]int{o.Of, o.Partition})
	if !found {
		return nil, errors.New("no such term")
	}
	switch term := latest.(*baton.Term); o.Name {
	case "save":
		return nil, term.Save(ctx, taken(o.Value))
	case "publish":
		return nil, term.Publish(ctx, o.Value)
	case "right":
		return term.Right(), nil
	case "verify":
		return term.Verify(ctx)
	case "set_state":
		if o.inRoom {
			return client.Room(o.Group).SetState(ctx, o.Key, taken(o.Value), baton.WriteOptions{Term: term})
		}
		return client.SetState(ctx, o.Group, o.Key, taken(o.Value), baton.WriteOptions{Term: term})
	}
	return nil, errors.New("no such method")
}

func (o order) serve(ctx context.Context, term *baton.Term) error {
	names := record{
		"term": fmt.Sprint(o.N, "-", term.Partition, "-", nowUs()), "epoch": term.Epoch,
		"scope": fmt.Sprint("part/", o.Group, "/", term.Partition),
	}
	terms.Store([2]int{o.N, term.Partition}, term)
	o.note("takes", names, record{"partition": term.Partition, "state": shown(term.State())})
	defer o.note("right_ends", names)
	if o.State == nil {
		o.State = []any{os.Getenv("WORKER"), term.Partition, term.Epoch}
	}
	term.SetState(o.State)
	if o.Fails {
		return errWork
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
	options := baton.PartitionOptions{
		TTL: ms(p.TTLMs), Weight: p.Weight, Name: p.Name, Keep: p.Keep,
		Retry: p.Retry, Repartition: p.Repartition, StopTimeout: ms(p.StopTimeoutMs),
	}
	failures := o.Failures
	return client.LeadPartitions(ctx, o.Group, o.Count, options, func(ctx context.Context, term *baton.Term) error {
		o := o
		if term.Partition == 0 && failures > 0 {
			o.Fails, failures = true, failures-1
		}
		return o.serve(ctx, term)
	})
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
	if p.Partition != nil {
		scope = baton.PartitionScope(user, *p.Partition)
	} else if p.Slot != nil {
		scope = baton.SlotScope(user, p.Pool, *p.Slot)
	} else if p.Role != "" {
		scope = baton.RoleScope(scope, p.Role)
	}
	once := baton.Order{ID: p.ID, Writer: p.Writer, Sequence: p.Sequence}
	message := baton.Message{User: user, Device: p.Device, To: p.To, Kind: p.Kind, Data: taken(args[1]), Order: once}
	write := baton.WriteOptions{IfRevision: p.IfRevision, Epoch: p.Epoch, TTL: ms(p.TTLMs), LeaderOnly: p.LeaderOnly, Order: once}
	write.Partition, write.Slot, write.Pool = p.Partition, p.Slot, p.Pool
	message.Role, write.Role = p.Role, p.Role
	switch o.Name {
	case "jobs":
		return client.Jobs(ctx, user)
	case "leader":
		if p.Value == true {
			leader, err := client.LeaderValue(ctx, user)
			return shownLeader(leader), err
		}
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
		answer, err := client.Request(ctx, message, ms(*p.WaitMs))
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

func (o order) copyKey(ctx context.Context) (any, error) {
	version, err := client.GetState(ctx, o.Group, o.Key)
	if err != nil {
		return nil, err
	}
	return client.SetState(ctx, o.Group, o.To, taken(shown(version.Value)), baton.WriteOptions{})
}

func (o order) listKeys(ctx context.Context) (any, error) {
	versions, err := client.ListState(ctx, o.Group, "")
	keys := []string{}
	for _, version := range versions {
		keys = append(keys, version.Key)
	}
	return keys, err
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
	case "once":
		return o.once(ctx)
	case "elect":
		return nil, o.elect(ctx)
	case "leading":
		elector, started := electors.Load(o.Of)
		return started && elector.(*baton.Elector).IsLeader(), nil
	case "observe":
		handle := func(leader baton.Observation) error {
			o.note("observed", shownLeader(leader))
			return nil
		}
		if o.Options.Role != "" {
			return nil, client.ObserveScope(ctx, baton.RoleScope(baton.Scope{User: o.Group}, o.Options.Role), handle)
		}
		return nil, client.Observe(ctx, o.Group, handle)
	case "term":
		return o.useTerm(ctx)
	case "rules":
		return brokenRules(ctx), nil
	case "copy":
		return o.copyKey(ctx)
	case "keys":
		return o.listKeys(ctx)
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
		return record{"status": e.Status, "code": e.Code, "revision": e.Revision, "message": err.Error()}
	}
	for status, known := range map[string]error{
		"handoff": baton.ErrHandoff, "lost": baton.ErrLost, "FAILED": baton.ErrNoAttempts,
		"expired": baton.ErrExpired, "cancelled": context.Canceled, "held": baton.ErrHeld,
	} {
		if errors.Is(err, known) {
			return record{"status": status, "message": err.Error()}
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
		var said struct {
			order
			Group any
		}
		if err := orders.Decode(&said); err != nil {
			log.Fatal(err)
		}
		o := said.order
		o.Group, _ = said.Group.(string)
		if room, ok := said.Group.(record); ok {
			o.Group, o.inRoom = room["room"].(string), true
		}
		go func() {
			if value, err := o.obey(context.Background()); err != nil {
				failure := described(err)
				if term, ok := terms.Load([2]int{o.N, 0}); ok {
					failure["why"] = term.(*baton.Term).Why()
				}
				o.note("result", record{"error": failure})
			} else {
				o.note("result", record{"value": value})
			}
		}()
	}
}
