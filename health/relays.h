/* relays.h - joins the nodes' lists of relays into one, with each relay's
 * newest report. The rows point into the statuses. */
#ifndef HEALTH_RELAYS_H
#define HEALTH_RELAYS_H

#include "domain/relay_report.h"
#include "health/statuses.h"
#include "util/text/json.h"

#define HEALTH_RELAYS_MAX 512

enum relay_state {
    RELAY_STATE_READY,
    RELAY_STATE_NOT_READY,
    RELAY_STATE_STOPPING,
    RELAY_STATE_NO_REPORT, /* it has a lease, but is older than 0.5.0 */
    RELAY_STATE_SILENT,    /* its reports have stopped; its lease hasn't yet */
    RELAY_STATE_VANISHED,
    RELAY_STATE_REFUSED,
};

struct relay_row {
    enum relay_state state;
    const Pb__RelayStatus *status;   /* NULL: it was never believed */
    const Pb__RefusedRelay *refused; /* only with RELAY_STATE_REFUSED */
};

struct relay_rows {
    struct relay_row all[HEALTH_RELAYS_MAX]; /* faults first, then by name */
    uint32_t n;
    bool known;      /* a node has sent a list */
    bool incomplete; /* some relays didn't fit */
    uint64_t wall_ms;
    uint64_t stopped_ms; /* since the last relay stopped; 0: none did */
};

void health_relays(const struct cluster_status *cs, struct relay_rows *out);

struct relay_name relay_row_name(const struct relay_row *row);
/* Returns "not_ready". Static. */
const char *relay_row_state(const struct relay_row *row);
/* Empty: unknown. */
const char *relay_row_version(const struct relay_row *row);
/* Returns NULL unless the relay's figures are current. */
const Pb__RelayReport *relay_row_report(const struct relay_row *row);
/* Returns the earliest end of its certificates; 0: it has none. */
uint64_t relay_row_ends_ms(const struct relay_row *row);
/* Writes the field `relays`, if they are known. */
void health_relays_json(struct json_writer *w, const struct cluster_status *cs);

#endif
