/* status_template.h - status.c has the sentences about refusals, and
 * status_write.c fills in their braces. For those two files alone. */
#ifndef DOMAIN_STATUS_TEMPLATE_H
#define DOMAIN_STATUS_TEMPLATE_H

#include "domain/status.h"

/* Static, never NULL. */
const char *status_template(enum baton_status status, uint32_t reason);

#endif
