/* shared_renewals.h - combines the renewals of a library's locks into lists, as
 * the real libraries do ("Many sessions" in
 * docs/reference/backend-sessions.md).
 *
 *   a session --add--> the queue --> a list --> its item of the answer
 *
 * A session that closes leaves its list, but the request goes on for the
 * others. Some lists also name a session that has been closed before. Neither
 * may affect the other sessions, which rule W19 checks. */
#ifndef SIM_LIBRARY_SHARED_RENEWALS_H
#define SIM_LIBRARY_SHARED_RENEWALS_H

#include "relay/api/request.h"
#include "sim/library/relay_route.h"

/* The baton, a slot and the lock. A list can't name a worker. */
#define SHARED_RENEWALS_MAX 3u

/* One session's next renewal. The session embeds it, and sets the first group
 * of fields. */
struct shared_renewal {
    struct relay_route *route; /* the session's own; it follows the list's */
    const char *handle;
    const char *seen; /* NULL: the renewal doesn't wait for news */
    uint32_t wait_ms;
    uint64_t patience_ms;
    /* Takes the session's part of the answer, as if it had asked alone. */
    void (*answered)(struct shared_renewal *renewal,
                     const struct route_answer *answer);

    struct shared_renewal **place; /* in the queue or a list; NULL: neither */
};

struct renewal_list {
    struct relay_route route;
    /* In the order of the request. NULL: nobody wants this item. */
    struct shared_renewal *renewals[SHARED_RENEWALS_MAX + 1];
    uint64_t sessions[SHARED_RENEWALS_MAX + 1];
    uint32_t sessions_n; /* 0: the list is unused */
};

struct shared_renewals {
    struct shared_renewal *queue[SHARED_RENEWALS_MAX]; /* with gaps */
    uint64_t send_ms; /* of the queue; 0: nothing has been added */
    struct renewal_list lists[SHARED_RENEWALS_MAX];
    char closed[REQUEST_HANDLE_BYTES]; /* the last session with a confirmed
                                          close */
};

void shared_renewals_init(struct shared_renewals *all,
                          const struct relay_route *route);
/* The session's route isn't due until `answered` runs or the attempt fails. */
void shared_renewals_add(struct shared_renewals *all,
                         struct shared_renewal *renewal);
/* The session's route is due at once, and it hears nothing of this renewal. */
void shared_renewal_leave(struct shared_renewal *renewal);
/* Takes any input of the process. */
void shared_renewals_take(struct shared_renewals *all,
                          const struct process_input *in);
/* Call it after the sessions' turns. Returns the time of the next turn. */
uint64_t shared_renewals_turn(struct shared_renewals *all);

#endif
