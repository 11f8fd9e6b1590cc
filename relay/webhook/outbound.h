/* outbound.h - the HTTP requests that a relay sends to the app's servers.
 *
 * There are three kinds. webhook.h signs and POSTs them all.
 *
 *   a kept message ---> absent.c ---> forgotten.c ---> webhook-url
 *   a change stream --> reporter.c ------------------> webhook-url
 *   a page's message to the backend <--> upcalls.c <--> backend-url
 *
 * Absent devices. After the cluster has kept a message, absent.c finds the
 * receiving devices that aren't connected. It queues a call for each, so that
 * the app can send a push notification. The webhook retries these calls from
 * memory. If the user is erased meanwhile, forgotten.c drops them.
 *
 * Events. One elected relay posts a namespace's changes in batches. It retries
 * a batch until it succeeds, and keeps its cursor in the cluster (reporter.h).
 *
 * Backend calls, which identifiers and metrics name upcalls. The hub queues a
 * page's message, upcalls.c makes one attempt, and the response goes back to
 * the page. Only the page retries.
 *
 * struct backend embeds the state below, and backend_turn() drives it. Only
 * webhook.c runs code on another thread.
 *
 * A stopping relay uses drain-ms to deliver its queued calls, 64 at a time
 * instead of 16. It doesn't wait for backoff or rechecks, but honors
 * Retry-After. It logs the remaining calls as webhook_lost.
 *
 * The list of a user's devices (absent.c) is the hidden key .baton/devices,
 * which counts toward the policy's limits. */
#ifndef RELAY_WEBHOOK_OUTBOUND_H
#define RELAY_WEBHOOK_OUTBOUND_H

#include "client/baton.h"
#include "relay/webhook/webhook.h"

struct backend;
struct backend_client;
struct hub_kept_report;

/* --- absent.c ------------------------------------------------------------- */

/* A lookup finds the absent receivers of one message, or records that a device
 * has connected. */
struct absent_lookups {
    /* Each lookup counts against one of these two limits. */
    struct resource first_checks;
    struct resource rechecks;
    /* Each lookup is in one of these three: it waits for its turn, calls the
     * cluster, or waits for the time of its recheck (the earliest first). */
    struct resource ready;
    struct resource running;
    struct list delayed;
};

void absent_init(struct backend *b);
/* Queues a lookup for a kept message that went through this relay. */
void absent_posted(struct backend *b, const struct hub_kept_report *posted);
/* Starts the lookups that are due. Returns when it must run again. */
uint64_t absent_tick(struct backend *b, uint64_t now_ms);
/* True if no lookup waits or runs. */
bool absent_is_idle(const struct backend *b);

/* --- forgotten.c ---------------------------------------------------------- */

#define FORGOTTEN_KEPT 256

struct forgotten_users {
    /* Each watch of a namespace is in both of these. */
    struct list watches;
    struct map by_name;
    uint64_t last_tag; /* libbaton's tag of the newest watch */
    uint64_t next_scan_ms;
    /* A ring of the latest erasures. A lookup may end after its user's erasure,
     * and must not queue a call then. latest_n counts all erasures so far. */
    struct webhook_subject latest[FORGOTTEN_KEPT];
    uint32_t latest_n;
};

void forgotten_init(struct backend *b);
/* Queues a webhook call about the user's message with that revision, unless the
 * user is known to have been erased since. */
void forgotten_post(struct backend *b, struct baton_scope user,
                    uint64_t revision, const char *body);
/* Takes each event of the libbaton client's watches. */
void forgotten_event(struct backend_client *c, const struct baton_event *e);
/* Starts and ends watches as the webhook's queued calls need them. Returns when
 * it must run again. */
uint64_t forgotten_tick(struct backend *b, uint64_t now_ms);

/* --- upcalls.c ------------------------------------------------------------ */

struct upcall_sender {
    struct webhook *webhook; /* NULL: backend-url isn't set */
    struct list posts;       /* the POSTs that are under way */
    uint64_t next_log_ms;    /* the earliest time to log another failure */
};

/* Returns false, with a sentence in `error`, if the sender can't start. */
MUST_USE bool upcalls_open(struct backend *b, char *error, size_t error_bytes);
/* Gives finished responses to the hubs, and POSTs the hubs' next calls. */
void upcalls_turn(struct backend *b, uint64_t now_ms);
/* True if a hub has work for upcalls_turn(). */
bool upcalls_are_due(const struct backend *b);
/* True if no POST is under way. */
bool upcalls_are_idle(struct backend *b);

#endif
