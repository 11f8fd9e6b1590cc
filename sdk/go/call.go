package baton

import (
	"context"
	"fmt"
	"time"
)

func ask[T any](ctx context.Context, c *Client, path string, body fields, wait time.Duration) (out T, err error) {
	err = c.newRoute().call(ctx, path, body, wait, c.options.Timeout, &out)
	return out, err
}

// call repeats a request until it is answered, or the timeout is over. The
// relay itself may need the time wait. Except for UNKNOWN and the context's
// error, a failure means that no attempt has taken effect.
func (r *route) call(ctx context.Context, path string, body fields, wait, timeout time.Duration, out any) error {
	return r.repeat(ctx, path, body, wait, timeout, func(a attempt) error { return r.post(ctx, path, body, a, out) })
}

// repeat is call with any way to make an attempt.
func (r *route) repeat(ctx context.Context, path string, body fields, wait, timeout time.Duration, try func(attempt) error) error {
	deadline := now() + wait + timeout
	a := attempt{wait: wait, least: patience, deadline: shorter(deadline, deadlineOf(ctx)), expects: "{"}
	r.isCall = true
	var unanswered *Error
	for {
		err := try(a)
		if err == nil {
			return nil
		}
		e := asError(err)
		if e.Status == "UNKNOWN" {
			unanswered = e
		}
		isLast := e.retryAfter > longer(deadline-now(), 0) || r.retry(ctx, err) != nil || now() >= deadline
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !isLast:
		case unanswered == nil || unanswered == e || provesNoEffect(e, path, body):
			return shown(err)
		default:
			return unknownAfter(unanswered, err)
		}
	}
}

// unknownAfter returns the error of a call whose retry failed after an attempt
// that may have taken effect. It keeps the retry's HTTP code.
func unknownAfter(unanswered *Error, retry error) *Error {
	e := *asError(retry)
	e.Status, e.cause = "UNKNOWN", nil
	e.Message = fmt.Sprintf("%s; the retry failed with %v", unanswered.Message, shown(retry))
	return &e
}

// provesNoEffect reports whether a refusal also holds for the earlier attempts.
func provesNoEffect(e *Error, path string, body fields) bool {
	switch {
	case e.passes() && e.cause == nil:
		return false
	case isRead(path, body), e.hasCode(400), e.hasCode(413):
		return true
	}
	// These routes recognize a repeat before they check its conditions. But a
	// writer's later request may have overtaken the repeat.
	return e.hasCode(409) && (path == statePath || path == jobsPath) && body["writer"] == nil
}

func isRead(path string, body fields) bool {
	op := body["op"]
	return path == "/v1/leader" || path == "/v1/verify" || path == "/v1/presence" ||
		op == "get" || op == "list" || op == "versions"
}
