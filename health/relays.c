#include "health/relays.h"

#include <stdio.h>

#include "health/members.h"

static enum relay_state state_of(const Pb__RelayStatus *s)
{
    if (s->vanished) {
        return RELAY_STATE_VANISHED;
    }
    if (s->report->instance == 0) {
        return s->has_lease ? RELAY_STATE_NO_REPORT : RELAY_STATE_SILENT;
    }
    if (s->silent_ms >= RELAY_SILENT_MS) {
        return RELAY_STATE_SILENT;
    }
    return s->report->stopping               ? RELAY_STATE_STOPPING
           : s->report->not_ready[0] != '\0' ? RELAY_STATE_NOT_READY
                                             : RELAY_STATE_READY;
}

struct relay_name relay_row_name(const struct relay_row *row)
{
    if (row->status != NULL) {
        return relay_report_name(row->status->report);
    }
    struct relay_name name;
    (void)snprintf(name.text, sizeof name.text, "%s",
                   row->refused->name[0] != '\0' ? row->refused->name : "?");
    return name;
}

const char *relay_row_state(const struct relay_row *row)
{
    static const char *const words[] = {"ready",     "not_ready", "stopping",
                                        "no_report", "silent",    "vanished",
                                        "refused"};
    return words[row->state];
}

const char *relay_row_version(const struct relay_row *row)
{
    return row->status == NULL ? "" : row->status->report->version;
}

const Pb__RelayReport *relay_row_report(const struct relay_row *row)
{
    return row->state <= RELAY_STATE_STOPPING ? row->status->report : NULL;
}

uint64_t relay_row_ends_ms(const struct relay_row *row)
{
    uint64_t ends_ms = UINT64_MAX;
    for (size_t i = 0;
         row->status != NULL && i < row->status->report->n_certificates; i++) {
        ends_ms =
            min_u64(ends_ms, row->status->report->certificates[i]->ends_ms);
    }
    return ends_ms == UINT64_MAX ? 0 : ends_ms;
}

/* --- joining -------------------------------------------------------------- */

static void append(struct relay_rows *rows, struct relay_row row)
{
    if (rows->n < HEALTH_RELAYS_MAX) {
        rows->all[rows->n++] = row;
    } else {
        rows->incomplete = true;
    }
}

static void add_status(struct relay_rows *rows, const Pb__RelayStatus *s)
{
    const struct relay_row row = {state_of(s), s, NULL};
    for (uint32_t i = 0; i < rows->n; i++) {
        const Pb__RelayStatus *known = rows->all[i].status;
        const bool reported = s->report->instance != 0;
        if (reported ? s->report->instance == known->report->instance
                     : s->report->lease == known->report->lease) {
            const bool newer = reported && s->silent_ms < known->silent_ms;
            rows->all[i] = newer ? row : rows->all[i];
            return;
        }
    }
    append(rows, row);
}

/* A node that is cut off or behind doesn't know which leases have ended. */
static bool knows_leases(const struct cluster_status *cs,
                         const Pb__StatusResult *s)
{
    return s == cs->best ||
           (s->leader != 0 && !s->self->quarantined && health_hang(s).ms == 0 &&
            health_lag(cs, s->self) <= HEALTH_LAG_MAX);
}

static void add_list(const struct cluster_status *cs, const Pb__StatusResult *s,
                     bool reported, struct relay_rows *rows)
{
    const bool current = knows_leases(cs, s);
    for (size_t i = 0; i < s->relays->n_relays; i++) {
        const Pb__RelayStatus *one = s->relays->relays[i];
        if (one->report != NULL && (one->report->instance != 0) == reported &&
            (current || state_of(one) <= RELAY_STATE_STOPPING)) {
            add_status(rows, one);
        }
    }
}

/* A refusal explains why a relay of that name has become silent. A stranger
 * may claim any name, so it changes nothing about a relay that reports. */
static void add_refused(struct relay_rows *rows, const Pb__RefusedRelay *r)
{
    for (uint32_t i = 0; i < rows->n; i++) {
        struct relay_row *row = &rows->all[i];
        if (row->state >= RELAY_STATE_SILENT &&
            health_same(relay_row_name(row).text, r->name)) {
            row->state = RELAY_STATE_REFUSED;
            row->refused = r;
            return;
        }
    }
    append(rows, (struct relay_row){RELAY_STATE_REFUSED, NULL, r});
}

static bool comes_before(const struct relay_row *a, const struct relay_row *b)
{
    if (a->state != b->state || a->status == NULL || b->status == NULL) {
        return a->state > b->state;
    }
    const struct bytes x = codec_text(a->status->report->name);
    const struct bytes y = codec_text(b->status->report->name);
    return memcmp(x.data, y.data, min_u64(x.n, y.n) + 1) < 0;
}

void health_relays(const struct cluster_status *cs, struct relay_rows *out)
{
    const Pb__StatusResult *with[STATUS_NODES_MAX];
    uint32_t n = 0;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *node = &cs->nodes[i];
        if (node->status != NULL && node->status->relays != NULL &&
            node->status->checkup != NULL && !node->hidden && !node->removed) {
            with[n++] = node->status;
        }
    }
    *out = (struct relay_rows){.known = n > 0};
    for (uint32_t i = 0; i < n; i++) {
        out->wall_ms = max_u64(out->wall_ms, with[i]->checkup->wall_ms);
        out->incomplete |= with[i]->relays->incomplete != 0;
        const uint64_t stopped_ms = with[i]->relays->stopped_ms;
        if (stopped_ms != 0 &&
            (out->stopped_ms == 0 || stopped_ms < out->stopped_ms)) {
            out->stopped_ms = stopped_ms;
        }
        add_list(cs, with[i], true, out);
    }
    for (uint32_t i = 0; i < n; i++) {
        add_list(cs, with[i], false, out);
    }
    for (uint32_t i = 0; i < n; i++) {
        for (size_t j = 0; j < with[i]->relays->n_refused; j++) {
            add_refused(out, with[i]->relays->refused[j]);
        }
    }
    for (uint32_t i = 1; i < out->n; i++) {
        const struct relay_row row = out->all[i];
        uint32_t at = i;
        for (; at > 0 && comes_before(&row, &out->all[at - 1]); at--) {
            out->all[at] = out->all[at - 1];
        }
        out->all[at] = row;
    }
}

/* --- JSON ----------------------------------------------------------------- */

static void put_row(struct json_writer *w, const struct relay_row *row)
{
    const Pb__RelayReport *r = relay_row_report(row);
    json_object_begin(w);
    json_put_text(w, "name", relay_row_name(row).text);
    json_put_text(w, "state", relay_row_state(row));
    json_put_text(w, "version", relay_row_version(row));
    json_put_number(w, "certificate_ends_ms", relay_row_ends_ms(row));
    if (row->status != NULL) {
        json_put_text(w, "host", row->status->report->host);
        json_put_number(w, "sessions", row->status->sessions);
        json_put_number(w, "silent_ms", row->status->silent_ms);
    }
    if (r != NULL) {
        json_put_number(w, "uptime_ms", r->uptime_ms);
        json_put_number(w, "connections", r->connections);
        json_put_number(w, "connections_max", r->connections_max);
        json_put_number(w, "lag_ms", r->lag_ms);
        json_put_number(w, "peers", r->peers);
        json_put_number(w, "peers_connected", r->peers_connected);
    }
    json_object_end(w);
}

void health_relays_json(struct json_writer *w, const struct cluster_status *cs)
{
    struct relay_rows rows;
    health_relays(cs, &rows);
    if (!rows.known) {
        return;
    }
    json_key(w, "relays");
    json_array_begin(w);
    for (uint32_t i = 0; i < rows.n; i++) {
        put_row(w, &rows.all[i]);
    }
    json_array_end(w);
    if (rows.incomplete) {
        json_put_flag(w, "relays_incomplete", true);
    }
}
