/* baton_slots.h - a part of baton.h; include that one.
 *
 * At most N workers at once. Each slot of a pool is an ordinary scope. A worker
 * that waits has a session in each of them, its contenders. When one is granted
 * its slot, the worker closes the others.
 *
 *   struct baton_slots_options o = {.pool = {"jobs", "video", "encoders"},
 *                                   .slots = 5, .worker = "host-7"};
 *   if (baton_slots_open(b, &o, &s, error, sizeof error) != BATON_OK) ...
 *   while (baton_slots_poll(s, -1, &e)) {
 *       if (e.type == BATON_GRANTED) ... work in slot baton_slots_held(s, &h)
 *       if (e.type == BATON_YIELD) ... stop, then baton_yield(b, NULL, &h, &r)
 *       if (e.type == BATON_LOST) ... stop; the worker waits again
 *   }
 *
 * Give all workers of a pool the same number of slots: the highest one counts.
 * The scopes are those that relays use, so pages of the user NS/GROUP share a
 * pool with programs if they lead() under its name.
 *
 * A client has at most one struct baton_slots, which one thread uses at a time.
 * The client's on_lost also reports contenders that the program never saw.
 *
 * HASH in a slot's scope is the first 32 digits of a SHA-256: for slot 3 above,
 * `printf video/encoders/3 | sha256sum`. Sessions in slots don't count as the
 * group's devices or tabs. */
#ifndef CLIENT_BATON_SLOTS_H
#define CLIENT_BATON_SLOTS_H

#define BATON_SLOTS_MAX 256
/* Calls of the pool have this tag and all higher ones. */
#define BATON_SLOTS_TAG        UINT64_C(0xffffffffffff0000)
#define BATON_SLOT_GROUP_BYTES 39

struct baton_slots;

struct baton_pool {
    const char *namespace_name;
    const char *group;
    /* Up to 124 bytes, compared byte for byte; NULL: "slots". */
    const char *name;
};

struct baton_slots_options {
    struct baton_pool pool;
    uint32_t slots; /* 1 to BATON_SLOTS_MAX */
    /* The contenders' tab is this name with a random suffix, so workers may
     * share it. A long name is cut. NULL: "worker". */
    const char *worker;
    /* As for a session. A worker with a better score replaces one holder. */
    const struct baton_capability *capabilities;
    size_t capabilities_n;
    const char *const *features;
    size_t features_n;
};

/* Makes a worker, which contends from its first baton_slots_poll() on. Asks no
 * node. BATON_INVALID, BATON_UNAVAILABLE: `error` is as for baton_open(). */
enum baton_status baton_slots_open(struct baton *b,
                                   const struct baton_slots_options *o,
                                   struct baton_slots **out, char *error,
                                   size_t error_bytes);
/* Replaces baton_poll(), and opens and closes the contenders meanwhile. With
 * baton_fd(), call it until it returns false, and at least once a second.
 *
 * The only events about contenders are BATON_GRANTED, BATON_YIELD and
 * BATON_LOST of the worker's slot. The grant comes after the other contenders
 * are closed. Stop the work before you call this again after BATON_LOST: the
 * worker then contends again, also if its lease has ended.
 *
 * If the cluster refuses a contender or can't be reached, BATON_DONE with
 * BATON_SLOTS_TAG reports that once. The worker keeps retrying. */
bool baton_slots_poll(struct baton_slots *s, int timeout_ms,
                      struct baton_event *out);
/* Returns the worker's slot, from 0, between its BATON_GRANTED and BATON_LOST;
 * otherwise -1. With a slot, sets *out for baton_leads_ms(), baton_yield() and
 * baton_state(); its names last as long as `s`. `out` may be NULL. */
int baton_slots_held(const struct baton_slots *s, struct baton_handover *out);
/* False: gives up the slot, without a BATON_LOST, and stops contending; stop
 * the work first. True: contends again. The next polls do it. */
void baton_slots_contend(struct baton_slots *s, bool contend);
/* Frees the worker, right before baton_close(), which ends its sessions.
 * Accepts NULL. */
void baton_slots_free(struct baton_slots *s);

/* Sets *out to a slot's scope, NS/#slot-HASH/slot, for queries and operator's
 * commands. `group` is the room for its second name. OK, INVALID. */
enum baton_status baton_slot_scope(const struct baton_pool *pool, uint32_t slot,
                                   char group[BATON_SLOT_GROUP_BYTES],
                                   struct baton_scope *out);

#endif
