/* baton_partitions.h - a part of baton.h; include that one.
 *
 * N partitions over M workers. A worker is one session, and the cluster gives
 * it a share of the group's partitions. Each is a scope, NS/GROUP/partition-17,
 * with the events and calls of any other:
 *
 *   struct baton_worker_options o = {"jobs", "video", "host-7", 64};
 *   if (baton_worker_open(b, NULL, &o, &r) != BATON_OK) ...
 *   while (baton_poll(b, -1, &e)) {
 *       struct baton_handover h = {{"jobs", "video", e.device}, e.session,
 *                                  e.epoch};
 *       int partition = baton_partition_of(&e);
 *       if (e.type == BATON_GRANTED) ... baton_state(), if e.state_bytes; work
 *       if (e.type == BATON_YIELD) ... stop it, then baton_yield() with state
 *       if (e.type == BATON_LOST) ... stop it
 *       if (e.type == BATON_SESSION_CLOSED) ... open the worker again
 *   }
 *
 * There are no offers, and a hand-off never fails: after BATON_YIELD, do no
 * more work under that epoch. docs/reference/partitions.md has the rules. */
#ifndef CLIENT_BATON_PARTITIONS_H
#define CLIENT_BATON_PARTITIONS_H

#define BATON_PARTITIONS_MAX       4096
#define BATON_WEIGHT_MAX           1000
#define BATON_PARTITION_NAME_BYTES 15

struct baton_worker_options {
    const char *namespace_name;
    const char *group;
    const char *name; /* unique among the group's workers */
    /* 1 to BATON_PARTITIONS_MAX; the same for all of them */
    uint32_t partitions;
    uint32_t weight;       /* 1 to BATON_WEIGHT_MAX; 0: 1 */
    const uint8_t *secret; /* as for a session */
};

/* Opens a worker's session, like baton_session_replace(). If it replaces one
 * within the policy's holder_grace_ms, it gets the same partitions under new
 * epochs. So leave by BATON_LEAVE_DETACH before a restart.
 *
 * CONFLICT with REASON_TAB_IN_USE: the name's lease still lives; call it again
 * about every second. After UNKNOWN, that lease may be your own, so first try
 * to attach session `detail` with your `secret`.
 *
 * CONFLICT with REASON_PARTITION_COUNT: the other workers share `detail`
 * partitions. UNSUPPORTED until all nodes know partitions; a Raft leader that
 * doesn't answers INVALID with REASON_DEVICE. */
enum baton_status baton_worker_open(struct baton *b,
                                    const struct baton_call *call,
                                    const struct baton_worker_options *o,
                                    struct baton_reply *out);
/* Changes the weight. With 0, the worker hands over all partitions, if others
 * can take them. Closing it instead passes them on without their states.
 * Statuses as for baton_session_update(). */
enum baton_status baton_worker_weight(struct baton *b,
                                      const struct baton_call *call,
                                      uint64_t session, uint32_t weight);
/* Returns the partition that a worker's event is about, from 0; -1: none. */
int baton_partition_of(const struct baton_event *e);
/* Writes the `device` of a partition's scope, and returns `out`. NULL: the
 * number is too high. */
const char *baton_partition_name(uint32_t partition,
                                 char out[BATON_PARTITION_NAME_BYTES]);

#endif
