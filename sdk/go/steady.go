package baton

import (
	"bytes"
	"strconv"

	"baton.example/baton.git/sdk/go/internal/machine"
)

// A steadyItem says that a holder still leads, and has no news.
type steadyItem struct {
	epoch   uint64
	leadsMs int64
}

// parseSteady reads the usual answer to a list of holders, which would otherwise
// dominate the CPU time of a process with many locks. It returns nil for any
// other text, and the caller then uses encoding/json.
func parseSteady(text []byte, asked []machine.Listed) []steadyItem {
	s, items := scanner{rest: text}, make([]steadyItem, len(asked))
	separator := `{"sessions":[`
	for i := 0; i < len(asked) && !s.differs; i++ {
		s.expect(separator, `{"session":"`, asked[i].Session, `","ttl_ms":`)
		s.number()
		s.expect(`,"leads":true,"epoch":`)
		items[i].epoch = s.number()
		s.expect(`,"leads_ms":`)
		items[i].leadsMs = int64(s.number())
		s.expect(`,"seen":"`, asked[i].Seen, `"}`)
		separator = ","
	}
	if s.expect("]}"); s.differs || len(bytes.TrimSpace(s.rest)) > 0 {
		return nil
	}
	return items
}

type scanner struct {
	rest    []byte
	differs bool
}

func (s *scanner) expect(texts ...string) {
	for _, text := range texts {
		if len(s.rest) < len(text) || string(s.rest[:len(text)]) != text {
			s.differs = true
			return
		}
		s.rest = s.rest[len(text):]
	}
}

// number reads up to the next comma.
func (s *scanner) number() uint64 {
	digits, _, _ := bytes.Cut(s.rest, []byte(","))
	n, err := strconv.ParseUint(string(digits), 10, 63)
	s.rest, s.differs = s.rest[len(digits):], s.differs || err != nil
	return n
}
