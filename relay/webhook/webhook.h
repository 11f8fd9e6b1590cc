/* webhook.h - POSTs signed JSON to one URL, on a thread of its own (libcurl).
 *
 *   webhook_post() --> waits --> up to 16 at once --2xx--> done
 *                        ^             |
 *                        '-------------' after 1, 2, 4 ... 64 s, or later by
 *                                        Retry-After; then dropped
 *
 * Namespaces have shares of the queue and of the attempts, and their users take
 * turns. The queue is in memory. In a full share, a call of a user with many
 * gives way: the one with the most failures. Call all functions from one
 * thread. */
#ifndef RELAY_WEBHOOK_WEBHOOK_H
#define RELAY_WEBHOOK_WEBHOOK_H

#include <string.h>

#include "proto/base.h"
#include "relay/common/resource.h"

struct webhook;

/* The strings must outlive the webhook. */
struct webhook_options {
    const char *url; /* checked by webhook_url_is_good() */
    const char *secret_file;
    const char *ca_file; /* PEM; NULL: the system's authorities */
    uint32_t queue_max;
    uint32_t running_max; /* attempts at once; 0: 16 */
    uint32_t timeout_ms;  /* of an attempt; 0: 10,000 */
    /* Not 0: errands get the response's body, up to this length. */
    uint32_t response_bytes_max;
};

bool webhook_url_is_good(const char *url);

struct webhook_pause {
    uint64_t least_ms; /* holds also for a stopping relay */
    uint64_t usual_ms;
};
/* The pause after a call's first to seventh failure. retry_after_s: as the
 * receiver asked; 0 or less: it didn't. */
struct webhook_pause webhook_pause(uint32_t failures, int64_t retry_after_s);

/* It lasts as long as the process. NULL: `error` has a sentence. */
struct webhook *webhook_open(const struct webhook_options *options, char *error,
                             size_t error_bytes);
/* False: the file is unusable and the old secret stays; `error` has a
 * sentence. */
MUST_USE bool webhook_read_secret(struct webhook *w, char *error,
                                  size_t error_bytes);
/* Only judges such a file. */
MUST_USE bool webhook_check_secret(const char *path, char *error,
                                   size_t error_bytes);

/* The message that a call is about. */
struct webhook_subject {
    /* 16 bytes of the SHA-256 of "NAMESPACE/USER", and of "NAMESPACE/" */
    uint8_t user[16];
    uint8_t namespace_[16];
    uint64_t revision;
};
/* True for the same user's messages before `until`. Its `user` may be a
 * namespace. */
static inline bool webhook_covers(struct webhook_subject until,
                                  struct webhook_subject one)
{
    return one.revision < until.revision &&
           (memcmp(until.user, one.user, sizeof one.user) == 0 ||
            memcmp(until.user, one.namespace_, sizeof one.user) == 0);
}

/* Copies the texts. */
void webhook_post(struct webhook *w, struct share_owner owner,
                  struct webhook_subject subject, const char *body);

struct webhook_response {
    bool left;       /* a part of the call was sent */
    uint32_t status; /* of HTTP; 0: none came */
    bool whole;      /* the body came in time, and isn't too long */
    uint8_t *body;   /* the sender frees it; may be NULL */
    size_t body_n;
    char content_type[128];
    char failure[128]; /* for the log; empty: delivered */
};

/* The outcome of a call whose sender does the retries. */
struct webhook_attempt {
    bool over;
    bool delivered;
    int64_t retry_after_s;
    struct webhook_response response;
};
/* Makes one attempt, also if the queue is full. Copies the body. *attempt is
 * the webhook's until webhook_has_tried() is true. */
void webhook_try(struct webhook *w, const char *body,
                 struct webhook_attempt *attempt);
bool webhook_has_tried(struct webhook *w,
                       const struct webhook_attempt *attempt);
/* Readable from the end of an attempt until webhook_has_news() has said so. */
int webhook_fd(const struct webhook *w);
bool webhook_has_news(const struct webhook *w);

/* Ends the calls that `until` covers. An attempt under way is the last one. */
void webhook_forget(struct webhook *w, struct webhook_subject until);
/* Shows each queued call to `visit`, which must not call the webhook. */
void webhook_each(struct webhook *w,
                  void (*visit)(void *arg, const char *namespace_name,
                                uint64_t revision),
                  void *arg);
/* Logs the latest failure, now and then. */
void webhook_log_failure(struct webhook *w, uint64_t now_ms);

/* The relay stops at until_ms: more calls run at once, and those that wait for
 * a retry get it as early as their receiver allows. */
void webhook_stop(struct webhook *w, uint64_t until_ms);
/* After webhook_stop(): true if no attempt runs, or is due before the end. */
bool webhook_is_idle(struct webhook *w);

struct webhook_counts {
    uint64_t queued;  /* now, with those under way */
    uint64_t untried; /* those of them whose first attempt isn't over */
    uint64_t delivered;
    uint64_t failed; /* attempts */
    uint64_t dropped;
};
struct webhook_counts webhook_count(struct webhook *w);

#endif
