/* capability.h - valid keys and values of capabilities, for relays and nodes
 * alike. */
#ifndef DOMAIN_CAPABILITY_H
#define DOMAIN_CAPABILITY_H

#include "baton/v1/types.pb-c.h"
#include "domain/status.h"

/* Returns REASON_NONE if the key is known and the value in its range. Else
 * returns the reason and its detail for status_text(). */
enum baton_reason capability_fault(const Pb__Capability *c,
                                   int64_t *out_detail);

#endif
