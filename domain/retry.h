/* retry.h - which results of a request are worth another attempt. */
#ifndef DOMAIN_RETRY_H
#define DOMAIN_RETRY_H

#include "domain/status.h"

/* True if the status means "try again", not "no". */
static inline bool status_is_temporary(enum baton_status status)
{
    return status == BATON_NOT_LEADER || status == BATON_NO_QUORUM ||
           status == BATON_UNKNOWN || status == BATON_BUSY ||
           status == BATON_UNAVAILABLE;
}

#endif
