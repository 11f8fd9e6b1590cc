/* cli_relays.h - shows the relays of a cluster. Without any, these functions
 * write nothing. */
#ifndef CLI_STATUS_CLI_RELAYS_H
#define CLI_STATUS_CLI_RELAYS_H

#include "cli/status/cli_screen.h"
#include "health/relays.h"

/* Both write an empty line, and then the table. */
void relays_print(const struct cluster_status *cs, FILE *to);
void relays_draw(const struct cluster_status *cs, struct screen *s);

#endif
