package baton

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Payload is a value from your application, as JSON or arbitrary bytes.
type Payload []byte

// Decode parses the payload as JSON into v. An empty payload leaves v unchanged.
func (p Payload) Decode(v any) error {
	if len(p) == 0 {
		return nil
	}
	return json.Unmarshal(p, v)
}

// payloadOf joins the two forms of a value, of which an answer has at most one.
func payloadOf(text json.RawMessage, raw []byte) Payload { return append(Payload(text), raw...) }

// newPayload copies bytes, and encodes any other value. It returns nil for nil.
func newPayload(value any) (Payload, error) {
	switch raw := value.(type) {
	case nil:
		return nil, nil
	case []byte:
		return append(Payload(nil), raw...), nil
	case Payload:
		return append(Payload(nil), raw...), nil
	}
	return marshal(value)
}

// stateWithKey labels a run's state, because all keys of a job share one lock.
// The other libraries use the same form. Without a key, the state stays as it is.
func stateWithKey(state Payload, key string) Payload {
	if key == "" || len(state) == 0 {
		return state
	}
	name, _ := marshal(key)
	if json.Valid(state) && utf8.Valid(state) && len(bytes.TrimSpace(state)) == len(state) {
		return fmt.Appendf(nil, `{"key":%s,"state":%s}`, name, state)
	}
	coded, _ := marshal(state)
	return fmt.Appendf(nil, `{"key":%s,"state_base64":%s}`, name, coded)
}

// stateOfKey reverses that. It returns nil for any other key's state.
func stateOfKey(stored Payload, key string) Payload {
	var labelled struct {
		Key    string
		State  json.RawMessage
		Base64 []byte `json:"state_base64"`
	}
	if stored.Decode(&labelled) != nil || labelled.Key != key {
		return nil
	}
	return payloadOf(labelled.State, labelled.Base64)
}

// No option turns these escapes off. The first pair skips an escaped backslash,
// so that its second half begins no escape.
var shortEscapes = strings.NewReplacer(`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029", `\u0008`, `\b`, `\u000c`, `\f`)

// marshal writes JSON as briefly as a browser does. json.Marshal takes six bytes
// for a "<", so a value that a page has written might not fit again.
func marshal(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	text := bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
	if bytes.Contains(text, []byte(`\u`)) {
		text = []byte(shortEscapes.Replace(string(text)))
	}
	return text, nil
}
