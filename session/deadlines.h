/* deadlines.h - when each lease expires: the Raft leader's own table, never in
 * the log.
 *
 *    heard (a heartbeat, not logged) --.
 *    logged (opened, touched, any       +--> deadline = the latest + TTL
 *            command of the lease) ----'        '--> passed: ExpireLease
 *
 * A hashed timing wheel of leases, by their pool indexes. Every node keeps
 * one; only the Raft leader asks which leases have expired. A heartbeat writes
 * one field, and the wheel notices it when the old deadline comes up. A new
 * Raft leader gives every lease its full TTL again by setting one number
 * (`takeover`), so taking over costs the same for any number of leases. Leases
 * with earlier deadlines are moved over the wheel's next steps.
 *
 * Repeated leader changes can't keep a dead lease alive. A heartbeat is
 * acknowledged without a log entry only while the last logged proof of life is
 * at most DEADLINES_UNLOGGED_MS old (deadlines_must_log). So a new Raft leader
 * needs to give no more than logged + DEADLINES_UNLOGGED_MS + TTL. The leader
 * logs all recent heartbeats (Touched) every DEADLINES_TOUCH_MS, so usually no
 * client waits for a log entry.
 *
 * Pure; owns the memory given at init. Invariant: a lease is in exactly one
 * bucket, or expiring, or absent. */
#ifndef SESSION_DEADLINES_H
#define SESSION_DEADLINES_H

#include "util/base.h"

struct deadlines;

#define DEADLINES_TOUCH_MS    15000
#define DEADLINES_UNLOGGED_MS 30000

/* Size for indexes 1 .. leases_n. The memory must be zeroed, and may be mapped
 * lazily. */
size_t deadlines_bytes(uint32_t leases_n);
struct deadlines *deadlines_init(void *memory, uint32_t leases_n,
                                 uint64_t now_ms);

/* The lease was opened, or gave proof of life, in an entry stamped
 * cluster_ms. */
void deadlines_logged(struct deadlines *d, uint32_t index, uint32_t ttl_ms,
                      uint64_t cluster_ms, uint64_t now_ms);
/* A Touched entry stamped cluster_ms named the lease. The proof of life is
 * older than that entry, so it counts for the next Raft leader but doesn't move
 * the deadline. */
void deadlines_touched_at(struct deadlines *d, uint32_t index,
                          uint64_t cluster_ms);
void deadlines_remove(struct deadlines *d, uint32_t index);

/* We lead since now_ms, which is cluster_ms in cluster time. */
void deadlines_takeover(struct deadlines *d, uint64_t now_ms,
                        uint64_t cluster_ms);
/* We still lead, but our loop was stopped for the last still_ms. Leases get
 * their full TTL again, as after a takeover: silence doesn't count while we
 * couldn't listen, however often that happens. */
void deadlines_stood_still(struct deadlines *d, uint64_t now_ms,
                           uint64_t cluster_ms, uint64_t still_ms);

/* A heartbeat arrived at now_ms and is about to be acknowledged. Returns false
 * if the lease is expiring (retry) or unknown. */
bool deadlines_heard(struct deadlines *d, uint32_t index, uint64_t now_ms);

/* True if a heartbeat at cluster_ms must be logged before it is
 * acknowledged. */
bool deadlines_must_log(const struct deadlines *d, uint32_t index,
                        uint64_t cluster_ms);
bool deadlines_expiring(const struct deadlines *d, uint32_t index);

/* Returns up to `max` leases whose deadline has passed. Each one is reported
 * once and stays marked as expiring until deadlines_rearm() or
 * deadlines_remove(). */
uint32_t deadlines_expired(struct deadlines *d, uint64_t now_ms,
                           uint32_t *out_indexes, uint32_t max);
/* True if that call reached `max` or its limit of work, and must be repeated.
 */
bool deadlines_behind(const struct deadlines *d, uint64_t now_ms);
/* The expiry failed: the lease gave proof of life in the log, or we no longer
 * lead. */
void deadlines_rearm(struct deadlines *d, uint32_t index, uint64_t now_ms);

/* Returns up to `max` leases that were heard in the last DEADLINES_TOUCH_MS and
 * not logged since, from *cursor on (first 0). Clears their marks. */
uint32_t deadlines_touched(struct deadlines *d, uint64_t now_ms,
                           uint32_t *cursor, uint32_t *out_indexes,
                           uint32_t max);

/* Returns when the lease expires, on the node's clock; UINT64_MAX: unknown. */
uint64_t deadlines_of(const struct deadlines *d, uint32_t index);
void deadlines_check(const struct deadlines *d);

#endif
