package baton

import (
	"errors"
	"fmt"
	"time"
)

// When a wait for a lock or for leadership reaches its limit, the error matches
// one of these values.
var (
	// ErrHeld means that another process holds the lock.
	ErrHeld = errors.New("baton: another worker holds the baton")
	// ErrUnavailable matches any *Error with the status UNAVAILABLE.
	ErrUnavailable = errors.New("baton: no relay or no majority answers")
)

// Error means that Baton rejected a request, or that no relay answered.
type Error struct {
	// Status is a word such as CONFLICT. UNKNOWN means that the call may have
	// taken effect.
	Status  string `json:"error"`
	Message string `json:"message"`
	// Code is the HTTP status, or 0 if no relay answered.
	Code int `json:"code"`
	// Revision is the key's current revision after a CONFLICT.
	Revision uint64 `json:"revision"`

	origin     origin
	held       bool          // a try has found a holder
	cause      error         // what TokenFunc has returned
	retryAfter time.Duration // when a rate limit will admit the request
}

type origin int

const (
	fromRelay origin = iota // also for the lack of an answer
	fromProxy               // or from whatever a wrong URL names
	fromTokenFunc
)

func (e *Error) Error() string { return "baton: " + e.Status + ": " + e.Message }

// Is lets errors.Is match ErrUnavailable.
func (e *Error) Is(target error) bool { return target == ErrUnavailable && e.Status == "UNAVAILABLE" }

// passes reports whether a repeat can succeed.
func (e *Error) passes() bool {
	if e.origin == fromProxy {
		// With these codes, it may refuse one request for its size or content.
		return e.Code != 400 && e.Code != 403 && e.Code != 413 && e.Code != 414 && e.Code != 431
	}
	return e.Code == 0 || e.Code == 503 || e.Code == 429 && e.Status == "BUSY" || e.retryAfter > 0
}

// asError gives the code -1 to nil, and to errors that come from no relay.
func asError(err error) *Error {
	e := &Error{Code: -1}
	errors.As(err, &e)
	return e
}

// hasCode ignores a proxy's codes, because they say nothing about a session.
func (e *Error) hasCode(code int) bool { return e.origin == fromRelay && e.Code == code }

// shown returns the error for the app, which gets that of its TokenFunc as it was.
func shown(err error) error {
	if cause := asError(err).cause; cause != nil {
		return cause
	}
	return err
}

// alsoError is an error that matches a second error too. fmt.Errorf can wrap two
// errors only since Go 1.20.
type alsoError struct{ first, second error }

func (e alsoError) Error() string        { return fmt.Sprintf("%v; %v", e.first, e.second) }
func (e alsoError) Unwrap() error        { return e.first }
func (e alsoError) Is(target error) bool { return errors.Is(e.second, target) }
