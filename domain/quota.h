/* quota.h - the kinds of a namespace's quotas, as an array and as the message
 * Quota. Nodes and the command line share it. Owns nothing. */
#ifndef DOMAIN_QUOTA_H
#define DOMAIN_QUOTA_H

#include "baton/v1/types.pb-c.h"
#include "util/base.h"

/* Each is one less than its field's number. */
enum quota_kind {
    QUOTA_SESSIONS,
    QUOTA_SHARED_BYTES,
    QUOTA_WATCHES,
    QUOTA_WRITES,
    QUOTA_KINDS,
};

/* Above any limit of a cluster, and far from an overflow. */
#define QUOTA_MAX (1ull << 40)

/* Limits, of which 0 means none; or use. */
struct quota {
    uint64_t of[QUOTA_KINDS];
};

static inline const char *quota_name(enum quota_kind kind)
{
    ASSERT(kind < QUOTA_KINDS);
    return pb__quota__descriptor.fields[kind].name;
}

static inline bool quota_is_set(const struct quota *q)
{
    return (q->of[QUOTA_SESSIONS] | q->of[QUOTA_SHARED_BYTES] |
            q->of[QUOTA_WATCHES] | q->of[QUOTA_WRITES]) != 0;
}

/* NULL gives zeros. */
static inline struct quota quota_from_message(const Pb__Quota *m)
{
    if (m == NULL) {
        return (struct quota){{0}};
    }
    return (struct quota){
        {m->sessions, m->shared_bytes, m->watches, m->writes_per_second}};
}

static inline Pb__Quota quota_to_message(const struct quota *q)
{
    Pb__Quota m = PB__QUOTA__INIT;
    m.sessions = q->of[QUOTA_SESSIONS];
    m.shared_bytes = q->of[QUOTA_SHARED_BYTES];
    m.watches = q->of[QUOTA_WATCHES];
    m.writes_per_second = q->of[QUOTA_WRITES];
    return m;
}

#endif
