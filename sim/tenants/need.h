/* need.h - what a request is about, and the verbs that it needs by the table in
 * docs/reference/access.md. Owns nothing. */
#ifndef SIM_TENANTS_NEED_H
#define SIM_TENANTS_NEED_H

#include "proto/codec.h"
#include "sim/relay/relay_world.h"
#include "sim/world/spaces.h"
#include "sim/world/world.h"

/* A necessary condition, or a sufficient one. They differ where a node decides
 * by state that the oracle can't know for sure. */
enum need_bound {
    NEED_LEAST,
    NEED_MOST,
    NEED_BOUNDS_N,
};

struct tenant_need {
    struct sim_filter about;
    /* If set, the verbs are needed on this namespace instead. */
    enum relay_space relay_space;
    uint64_t session; /* that it names; 0: none */
    uint32_t verbs[NEED_BOUNDS_N];
    /* Each of these verbs is enough by itself, and replaces the owner, too. */
    uint32_t enough;
    uint64_t lease;        /* the caller must own it; 0: none */
    bool only_names_lease; /* so a lease that has ended needs no owner */
    /* It needs the verbs of all sessions on that lease. */
    bool keeps_alive[NEED_BOUNDS_N];
    bool changes; /* it needs some verb other than read, on any namespace */
    bool anybody; /* it needs no identity */
};

struct tenant_need need_of_command(struct sim_world *w, const Pb__Command *c);
struct tenant_need need_of_request(struct sim_world *w,
                                   const Pb__ClientRequest *q);

#endif
