/* setup_sync.h - compares the folder of `baton init` with the running cluster.
 *
 *    cluster --> tokens, members, generation --> authority/ --> other folders
 *
 * Data keys go the other way: the folder has each one before any node does. */
#ifndef CLI_SETUP_SETUP_SYNC_H
#define CLI_SETUP_SETUP_SYNC_H

#include "cli/setup/setup_site.h"

struct site_drift {
    uint32_t open_n;    /* differences that are left to the operator */
    uint32_t old_key_n; /* members that don't use the folder's first key */
    uint32_t silent_n;  /* members whose key is unknown */
};

/* Opens c->b as the folder's admin, and updates the folder's tokens. Returns an
 * exit code. */
MUST_USE int site_connect(struct site *site, struct cli *c,
                          struct site_drift *drift);
/* Takes the members and the generation; site_update() writes them. Prints each
 * open difference. Returns an exit code. */
MUST_USE int site_compare(struct site *site, struct cli *c,
                          struct site_drift *drift);

#endif
