/* webhook.h - POSTs signed JSON to one URL, on a thread of its own (libcurl).
 *
 *   webhook_post() --> waits --> up to 16 at once --2xx--> done
 *                        ^             |
 *                        '-------------' after 1, 2, 4 ... 64 s; then dropped
 *
 * The queue is in memory. When it's full, the call with the most failures gives
 * way. Call all functions from one thread. */
#ifndef RELAY_BACKEND_WEBHOOK_H
#define RELAY_BACKEND_WEBHOOK_H

#include "proto/base.h"

struct webhook;

/* The strings must outlive the webhook. */
struct webhook_options {
    const char *url; /* checked by webhook_url_is_good() */
    const char *secret_file;
    const char *ca_file; /* PEM; NULL: the system's authorities */
    uint32_t queue_max;
};

bool webhook_url_is_good(const char *url);

/* It lasts as long as the process. NULL: `error` has a sentence. */
struct webhook *webhook_open(const struct webhook_options *options, char *error,
                             size_t error_bytes);
/* False: the file is unusable and the old secret stays; `error` has a
 * sentence. */
MUST_USE bool webhook_read_secret(struct webhook *w, char *error,
                                  size_t error_bytes);

/* Copies the body. */
void webhook_post(struct webhook *w, const char *body);
/* Logs the latest failure, now and then. */
void webhook_tell(struct webhook *w, uint64_t now_ms);

struct webhook_counts {
    uint64_t queued;  /* now, with those under way */
    uint64_t untried; /* those of them whose first attempt isn't over */
    uint64_t delivered;
    uint64_t failed; /* attempts */
    uint64_t dropped;
};
struct webhook_counts webhook_count(struct webhook *w);

#endif
