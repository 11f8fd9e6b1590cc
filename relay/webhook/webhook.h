/* webhook.h - POSTs signed JSON to one URL, on a thread of its own (libcurl).
 * outbound.h says what the relay sends this way.
 *
 * A call is a body to deliver, and an attempt is one POST of it. For
 * webhook_try(), the webhook makes one attempt, and the sender gets the
 * response. For webhook_post(), the webhook does the retries:
 *
 *   webhook_post() --> queue --> up to 16 attempts at once --2xx--> done
 *                        ^             |
 *                        '-------------' after 1, 2, 4 ... 64 s, or later by
 *                                        Retry-After; then the call is dropped
 *
 * The queue is in memory. Each namespace has a share of the queue and of the
 * attempts, and its users take turns. If a share is full, a new call evicts a
 * call of a user who has many, and prefers the call with the most failures.
 *
 * Call all functions from one thread. The simulator replaces webhook.c
 * (sim/relay/system.c). */
#ifndef RELAY_WEBHOOK_WEBHOOK_H
#define RELAY_WEBHOOK_WEBHOOK_H

#include <string.h>

#include "relay/common/resource.h"
#include "util/base.h"

struct webhook;

/* The strings must outlive the webhook. */
struct webhook_options {
    const char *url; /* checked by webhook_url_is_good() */
    const char *secret_file;
    const char *ca_file; /* PEM; NULL: the system's authorities */
    uint32_t queue_max;
    uint32_t running_max; /* concurrent attempts; 0 means 16 */
    uint32_t timeout_ms;  /* for each attempt; 0: 10,000 ms */
    /* The longest response body that webhook_try() returns; 0: bodies are
     * ignored. */
    uint32_t response_bytes_max;
};

/* True for a well-formed URL of http or https. */
bool webhook_url_is_good(const char *url);

struct webhook_pause {
    /* A stopping relay retries early, but not before this pause is over. */
    uint64_t least_ms;
    uint64_t usual_ms;
};
/* Returns the pause after a call's first to seventh failure. retry_after_s is
 * the receiver's Retry-After; 0 or less: it sent none. */
struct webhook_pause webhook_pause(uint32_t failures, int64_t retry_after_s);

/* Starts the thread. The webhook lasts as long as the process. On failure,
 * returns NULL with a sentence in `error`. */
struct webhook *webhook_open(const struct webhook_options *options, char *error,
                             size_t error_bytes);
/* Reads the secret's file again. If the file is unusable, keeps the old secret,
 * and returns false with a sentence in `error`. */
MUST_USE bool webhook_read_secret(struct webhook *w, char *error,
                                  size_t error_bytes);
/* Checks a secret's file in the same way, without a webhook. */
MUST_USE bool webhook_check_secret(const char *path, char *error,
                                   size_t error_bytes);

/* The message that a call is about, or an erasure. It has digests instead of
 * names, because the history keeps only a digest of an erased user. */
struct webhook_subject {
    /* 16 bytes of the SHA-256 of "NAMESPACE/USER", and of "NAMESPACE/" */
    uint8_t user[16];
    uint8_t namespace_[16];
    uint64_t revision;
};
/* True if the erasure `until` covers the message `one`: the message is older,
 * and belongs to the erased user. If a whole namespace was erased, until.user
 * has the namespace's digest. */
static inline bool webhook_covers(struct webhook_subject until,
                                  struct webhook_subject one)
{
    return one.revision < until.revision &&
           (memcmp(until.user, one.user, sizeof one.user) == 0 ||
            memcmp(until.user, one.namespace_, sizeof one.user) == 0);
}

/* Queues a call, which the webhook retries. Copies the names and the body. */
void webhook_post(struct webhook *w, struct share_owner owner,
                  struct webhook_subject subject, const char *body);

struct webhook_response {
    /* Some of the request was sent, so the receiver may have acted on it. */
    bool sent;
    uint32_t status; /* the HTTP status; 0: no response came */
    bool whole;      /* the body came in time, and isn't too long */
    uint8_t *body;   /* the sender frees it; may be NULL */
    size_t body_n;
    char content_type[128];
    char failure[128]; /* the reason, for the log; empty after a 2xx */
};

/* The outcome of webhook_try(). `delivered` means a status of 2xx. */
struct webhook_attempt {
    bool ended;
    bool delivered;
    int64_t retry_after_s;
    struct webhook_response response;
};
/* Makes one attempt, even if the queue is full. Copies the body. The webhook's
 * thread writes *attempt, so leave it alone until webhook_has_tried() is
 * true. */
void webhook_try(struct webhook *w, const char *body,
                 struct webhook_attempt *attempt);
bool webhook_has_tried(struct webhook *w,
                       const struct webhook_attempt *attempt);
/* The descriptor becomes readable when such an attempt ends. webhook_has_news()
 * then returns true once, and resets the descriptor. */
int webhook_fd(const struct webhook *w);
bool webhook_has_news(const struct webhook *w);

/* Drops the calls that the erasure covers. An attempt that is under way goes
 * on, but gets no retry. */
void webhook_forget(struct webhook *w, struct webhook_subject until);
/* Shows each queued call to `visit`. That runs under the webhook's lock, so it
 * must not call the webhook. */
void webhook_each(struct webhook *w,
                  void (*visit)(void *arg, const char *namespace_name,
                                uint64_t revision),
                  void *arg);
/* Logs the latest failure, at a limited rate. */
void webhook_log_failure(struct webhook *w, uint64_t now_ms);

/* The relay stops at until_ms. From now on, more attempts run at once, and the
 * waiting retries are due as early as their receiver allows. */
void webhook_stop(struct webhook *w, uint64_t until_ms);
/* After webhook_stop(): true if no attempt runs, or is due before the end. */
bool webhook_is_idle(struct webhook *w);

struct webhook_counts {
    uint64_t queued;  /* calls that wait or are under way now */
    uint64_t untried; /* queued calls whose first attempt isn't over */
    uint64_t delivered;
    uint64_t failed; /* failed attempts, not calls */
    uint64_t dropped;
};
struct webhook_counts webhook_count(struct webhook *w);

#endif
