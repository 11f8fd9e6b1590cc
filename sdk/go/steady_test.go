package baton

import (
	"reflect"
	"strings"
	"testing"

	"baton.example/baton.git/sdk/go/internal/machine"
)

func TestOnlyAnswersWithoutNewsAreSteady(t *testing.T) {
	const usual = `{"sessions":[{"session":"A","ttl_ms":10000,"leads":true,"epoch":7,"leads_ms":9800,"seen":"7.0.0"},` +
		`{"session":"B","ttl_ms":10000,"leads":true,"epoch":8,"leads_ms":970,"seen":"8.0.0"}]}`
	asked := []machine.Listed{{Session: "A", Seen: "7.0.0"}, {Session: "B", Seen: "8.0.0"}}
	if got := parseSteady([]byte(usual+"\n"), asked); !reflect.DeepEqual(got, []steadyItem{{7, 9800}, {8, 970}}) {
		t.Errorf("the usual answer gives %v", got)
	}
	others := []string{usual + "x"}
	for before, after := range map[string]string{
		"true": "false", "8.0.0": "9.0.0", `"B"`: `"C"`, "9800": "-1",
		"970": `970,"yield_ms":5`, "]": `],"crowded":true`,
	} {
		others = append(others, strings.Replace(usual, before, after, 1))
	}
	for n := range usual {
		others = append(others, usual[:n])
	}
	for _, text := range others {
		if parseSteady([]byte(text), asked) != nil {
			t.Errorf("%s counts as steady", text)
		}
	}
}
