package machine

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

type stepper interface {
	Step(time.Duration, Event) []Action
	State() State
	WakeAt() time.Duration
}

// The events and actions by their names in the traces.
var words = map[string]any{
	"start": Start{}, "tick": Tick{}, "stop": Stop{}, "closed": Closed{}, "failed": Failed{},
	"answered": Answered{}, "returned": Returned{}, "add": Add{}, "remove": Remove{},
	"settled": Settled{}, "locked": Locked{}, "ended": Ended{}, "unlocked": Unlocked{},

	"begin": Begin{}, "extend": Extend{}, "end": End{}, "close": Close{}, "late": Late{},
	"report": Report{}, "done": Done{}, "open": Open{}, "renew": Renew{}, "send": Send{},
	"cancel": Cancel{}, "unsaved": Unsaved{}, "ask": Ask{}, "lock": TakeLock{}, "work": Work{},
	"finish": Finish{}, "unlock": Unlock{}, "warn": Warn{},
}

// TestTraces replays the traces that all three libraries share.
// docs/internals/server-libraries.md describes their format.
func TestTraces(t *testing.T) {
	files, _ := filepath.Glob("../../../../tests/sdk/traces/*.trace")
	if len(files) == 0 {
		t.Fatal("found no traces")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) { replay(t, string(text)) })
	}
}

func replay(t *testing.T, text string) {
	var m stepper
	var got, want []Action
	for n, line := range strings.Split(text, "\n") {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, fields, _ := strings.Cut(rest, " ")
		_, isRenewals := m.(*Renewals)
		switch at, err := strconv.Atoi(first); {
		case first == "" || first == "#":
		case first == "new":
			m = newMachine(name, fields)
		case err == nil:
			got, want = m.Step(time.Duration(at)*time.Millisecond, parse(words[name], fields)), nil
		case first == "send" && isRenewals:
			want = append(want, parse(SendList{}, rest))
		case first != "->":
			want = append(want, parse(words[first], rest))
		case describe(got)+describeState(m) != describe(want)+rest:
			t.Fatalf("line %d: expected\n%s%s\nbut got\n%s%s", n+1, describe(want), rest, describe(got), describeState(m))
		}
	}
}

func newMachine(name, options string) stepper {
	switch name {
	case "lock":
		o := parse(LockOptions{WaitUntil: Never}, options)
		o.RetryUntil = o.WaitUntil
		return NewLock(parse(o, options))
	case "run":
		o := parse(RunOptions{WaitUntil: Never}, options)
		o.RetryUntil = o.WaitUntil
		return NewRun(parse(o, options))
	case "partitions":
		return NewPartitions(parse(PartitionsOptions{}, options))
	case "renewals":
		return NewRenewals(parse(RenewalsOptions{}, options))
	}
	panic("no such machine: " + name)
}

// Traces omit null, zero, empty and infinite fields alike.
var omitted = strings.NewReplacer(":null", ":0", ":{}", ":0", fmt.Sprintf(":%d", Never), ":0")

func describe(actions []Action) (text string) {
	for _, action := range actions {
		fields, _ := json.Marshal(action)
		text += fmt.Sprintf("%T %s\n", action, fields)
	}
	return omitted.Replace(text)
}

func describeState(m stepper) string {
	if m.WakeAt() == Never {
		return string(m.State())
	}
	return fmt.Sprintf("%s %d", m.State(), m.WakeAt().Milliseconds())
}

// parse returns a copy of the defaults with the fields of a trace's JSON.
func parse[T any](defaults T, text string) T {
	if text == "" {
		return defaults
	}
	result := reflect.New(reflect.TypeOf(defaults)).Elem()
	result.Set(reflect.ValueOf(defaults))
	fill(result, []byte(text))
	return result.Interface().(T)
}

// fill is json.Unmarshal for names in snake case, times in milliseconds, and
// states of any type. It panics at an unknown field.
func fill(v reflect.Value, text []byte) {
	decode := func(into any) {
		if err := json.Unmarshal(text, into); err != nil {
			panic(err)
		}
	}
	switch {
	case v.Type() == reflect.TypeOf(Never):
		decode(v.Addr().Interface())
		v.SetInt(v.Int() * int64(time.Millisecond))
	case v.Type() == reflect.TypeOf(text):
		v.SetBytes(text)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), text)
	case v.Kind() == reflect.Slice:
		var items []json.RawMessage
		decode(&items)
		v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
		for i, item := range items {
			fill(v.Index(i), item)
		}
	case v.Kind() == reflect.Struct:
		var fields map[string]json.RawMessage
		decode(&fields)
		for name, value := range fields {
			fill(fieldOf(v, name), value)
		}
	default:
		decode(v.Addr().Interface())
	}
}

func fieldOf(v reflect.Value, name string) reflect.Value {
	joined := strings.ReplaceAll(name, "_", "")
	for _, wanted := range []string{joined, strings.TrimSuffix(joined, "ms")} {
		if field := v.FieldByNameFunc(func(own string) bool { return strings.EqualFold(own, wanted) }); field.IsValid() {
			return field
		}
	}
	panic(fmt.Sprint(v.Type(), " has no field ", name))
}
