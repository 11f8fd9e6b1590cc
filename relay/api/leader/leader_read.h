/* leader_read.h - reads the holder of one scope for /v1/leader, and writes the
 * result as JSON. It makes these calls to the cluster, one at a time:
 *
 *   the published value --> the holder --> the backup's names --> done()
 *
 * A role takes one more call, for the names of its holder's real tab. So does a
 * vacant baton, for a hint at the named roles of its group.
 *
 * The value comes first, so that the result is true for one moment. If the
 * holder has the value's epoch, it already led when we read the value.
 * Otherwise it had no value then, or began its term later, without one. */
#ifndef RELAY_API_LEADER_LEADER_READ_H
#define RELAY_API_LEADER_LEADER_READ_H

#include "relay/api/backend_inner.h"

struct named_session {
    uint64_t session; /* 0: none */
    char device[NAME_BYTES_MAX + 1];
    char tab[NAME_BYTES_MAX + 1];
};

struct leader_read {
    /* The caller sets these fields, and zeroes the others. The names must
     * outlive the read. */
    struct backend_client *client;
    struct baton_scope scope;
    const char *parent; /* a slot's pool is in this group; otherwise empty */
    /* The request's id for its calls. NULL: each call draws its own, which
     * takes a system call. */
    const uint8_t *correlation_id;
    enum baton_consistency consistency;
    bool with_value;
    /* The slot is a named role, so the result has the names of the tabs behind
     * its contenders. */
    bool of_role;
    /* The read is one of many. Most unknown users are simply offline, so they
     * aren't worth another call for a hint. */
    bool in_list;
    /* Runs once, perhaps within leader_read_start(). `failure` is NULL after a
     * success, also for a scope without a holder. */
    void (*done)(struct leader_read *read, const struct baton_reply *failure);

    struct waiter waiter;
    struct named_session holder;
    struct named_session backup;
    uint64_t backup_session; /* before its names are known */
    uint32_t rereads_n;
    uint64_t epoch;
    uint64_t since_ms;
    uint64_t age_ms;
    bool age_unknown;
    bool handing_over;
    char *value; /* as JSON; NULL: none */
    uint64_t value_epoch;
    char *hint; /* see role_advice.h; NULL: none */
    /* Stands for the holder, the epoch and the value, alike at all relays. */
    char seen[REQUEST_SEEN_BYTES];
};

void leader_read_start(struct leader_read *read);
/* Returns the result as a JSON object, which the caller frees. `group` is the
 * user or room that the job has asked about. */
char *leader_read_json(const struct leader_read *read,
                       const struct backend_job *job, const char *group);
/* Frees the value and the hint, in or after `done`. */
void leader_read_fini(struct leader_read *read);

#endif
