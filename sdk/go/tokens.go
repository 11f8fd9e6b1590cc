package baton

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// A request waits this long for a new token, if it has an earlier one.
	freshToken = 250 * time.Millisecond
	// After these times, a call of TokenFunc counts as hung, and its context ends.
	tokenHung, tokenCancel = 5 * time.Second, time.Minute
)

// tokens are one caller's. The last one stands in while TokenFunc fails or hangs.
type tokens struct {
	client *Client
	last   atomic.Pointer[string]
	began  atomic.Int64 // by now(): the latest call, or 0 after its end
}

// noToken says that TokenFunc has returned cause, or hangs if that is nil.
func noToken(cause error) *Error {
	return &Error{Status: "UNAVAILABLE", Message: "the token function gives no token", origin: fromTokenFunc, cause: cause}
}

// discard drops a token that a relay has refused.
func (t *tokens) discard() { t.last.Store(nil) }

func (t *tokens) next(ctx context.Context, limit time.Duration) (string, error) {
	if t.client.options.TokenFunc == nil {
		return t.client.options.Token, nil
	}
	if last := t.last.Load(); last != nil {
		limit = freshToken
		if began := t.began.Load(); began != 0 {
			age := now() - time.Duration(began)
			if age > patience {
				t.client.report(noToken(nil))
			}
			if age < tokenHung {
				return *last, nil
			}
		}
	}
	waiting, cancel := context.WithTimeout(ctx, shorter(limit, tokenHung))
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- t.call(ctx) }()
	var failure error
	select {
	case failure = <-ended:
	case <-waiting.Done():
	}
	if last := t.last.Load(); last != nil {
		return *last, nil
	}
	return "", noToken(failure)
}

// call outlives its request, because a late token still serves the next one.
func (t *tokens) call(request context.Context) error {
	ctx, cancel := context.WithTimeout(valuesOnly{context.Background(), request}, tokenCancel)
	defer cancel()
	began := int64(now())
	t.began.Store(began)
	defer t.began.CompareAndSwap(began, 0)
	token, err := t.client.options.TokenFunc(ctx)
	if err == nil {
		t.last.Store(&token)
	} else if t.last.Load() != nil {
		t.client.report(err)
	}
	return err
}

// valuesOnly stands for context.WithoutCancel, which needs Go 1.21.
type valuesOnly struct {
	context.Context
	values context.Context
}

func (c valuesOnly) Value(key any) any { return c.values.Value(key) }
