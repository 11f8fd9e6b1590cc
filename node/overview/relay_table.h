/* relay_table.h - the relays that one node knows, and the clients that it keeps
 * refusing. Time is an argument. node_relays.h supplies the inputs.
 *
 *    a report, or a session in baton-relays --> listed
 *      |-- it says that it stops, or closes its lease --> stopped: not listed
 *      '-- it is silent, and its lease has ended -------> vanished
 *
 * A vanished relay leaves the table when another one replaces it. Each relay
 * that started later replaces one: its namesake, or else any, because a new pod
 * has a new name. Without a replacement, it leaves after an hour. If no relay
 * is left, it stays for a day. So does a stopped relay, of which the list only
 * tells when it stopped.
 *
 * Refusals have their own places, so a stranger can't displace a relay. Zeroed
 * memory is an empty table.
 *
 * The table is only in memory, so a restarted node needs 30 s to report
 * relays_stopped again. */
#ifndef NODE_OVERVIEW_RELAY_TABLE_H
#define NODE_OVERVIEW_RELAY_TABLE_H

#include "proto/codec.h"

/* A cluster misses its last relay for this long. */
#define RELAYS_MISSED_MS       86400000u
#define RELAYS_MAX             512u
#define RELAY_REPORT_BYTES_MAX 4096u
#define RELAY_REFUSALS_MAX     8u

struct relay_record {
    uint64_t instance; /* 0: it is known only from the registry */
    uint64_t lease;
    uint64_t name_hash;
    uint64_t host_hash;
    uint64_t started_ms;
    uint64_t heard_ms;
    uint8_t *report; /* encoded; on the heap */
    uint32_t report_n;
    /* The table's owner copies these two from the registry. */
    uint32_t sessions_n;
    bool has_lease;
    bool stopped;
    bool has_replaced;
};

struct relay_refusal {
    uint64_t first_ms;
    uint64_t last_ms; /* 0: the place is free */
    bool tls;
    char name[NAME_BYTES_MAX + 1];
    char why[256];
};

struct relay_table {
    struct relay_record *all; /* on the heap; oldest first */
    uint32_t n;
    uint64_t full_until_ms; /* until then, a relay is missing */
    struct relay_refusal refusals[RELAY_REFUSALS_MAX];
};

void relay_table_fini(struct relay_table *t);

/* Keeps a report, and first makes its texts printable. A report without an
 * instance only adds a relay whose lease is new. False: there is no space. */
bool relay_table_put(struct relay_table *t, Pb__RelayReport *report,
                     uint64_t now_ms);
void relay_table_lease_closed(struct relay_table *t, uint64_t lease);
/* Notes one refusal. Only a series of them is listed. */
void relay_table_refuse(struct relay_table *t, const Pb__RefusedRelay *refused,
                        uint64_t now_ms);
/* Removes the relays that were replaced, or have been gone for long. */
void relay_table_expire(struct relay_table *t, uint64_t now_ms);

/* True if a relay is heard, and hasn't said that it stops. */
bool relay_table_any_runs(const struct relay_table *t, uint64_t now_ms);
/* The list is valid until the table or the arena changes. */
Pb__RelayList *relay_table_list(struct relay_table *t, uint64_t now_ms,
                                struct arena *a);

#endif
