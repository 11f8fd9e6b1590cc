/* followers.h - the requests to /v1/leader that wait for a change.
 *
 * Such a request is a *follower*. All followers of a scope share their reads
 * from the cluster (leader_read.h), so a change costs one read, however many
 * wait for it. A follower is in one of its scope's three lists:
 *
 *   arrives --> unread --a read begins--> reading --no news--> waiting
 *                 ^------------------its time is over--------------'
 *
 * An event about the scope (group_watch.h) begins another read. If that shows
 * news or fails, all followers in `waiting` get their answers. So each answer
 * comes from a read that began after the request's arrival. A follower that
 * changes relays never sees an older holder or value.
 *
 * Followers get 503 while the cluster refuses their namespace's watch. */
#ifndef RELAY_API_LEADER_FOLLOWERS_H
#define RELAY_API_LEADER_FOLLOWERS_H

#include "relay/common/resource.h"
#include "util/growing.h"
#include "util/list.h"

struct backend;
struct backend_job;

/* All followers of a relay. */
struct followers {
    struct map scopes; /* by a hash of their names */
    /* The scopes that may need a read, or have no follower left. */
    struct list woken;
    struct heap deadlines; /* of the followers */
    struct resource shares;
};

/* A part of the follower's job. */
struct follower_wait {
    /* NULL if the job is no follower, or has ended. */
    struct followed_scope *scope;
    struct list_node node;
    uint32_t timer; /* the position in `deadlines`, while it's waiting */
    uint64_t until_ms;
};

void followers_init(struct backend *b);
/* Ends the job when job_scope() differs from the request's `seen`, or after its
 * wait_ms. */
void followers_add(struct backend_job *job);
/* Ends a follower whose caller is gone. Ignores other jobs. */
void followers_abandon(struct backend_job *job);
/* Begins the reads that are due. Call it after the clients' events. Returns the
 * time of the next call. */
uint64_t followers_turn(struct backend *b, uint64_t now_ms);

#endif
