/* contender.h - a role or slot and its contender, as people read them. Their
 * own scope and tab are hashes (Contender in types.proto). */
#ifndef DOMAIN_CONTENDER_H
#define DOMAIN_CONTENDER_H

#include "baton/v1/types.pb-c.h"
#include "proto/protocol.h"
#include "util/base.h"

struct contender_text {
    /* "acme/alice (role sync)", "acme/alice/laptop (role database)" or
     * "jobs/video (slot slots/3)" */
    char scope[4 * NAME_BYTES_MAX + 32];
    char holder[2 * NAME_BYTES_MAX + 2]; /* "laptop/tab-1", or only the tab */
};

struct contender_text contender_text(const char *namespace_name,
                                     const char *parent,
                                     const Pb__Contender *c);

#endif
