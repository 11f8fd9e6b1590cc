/* slots.c - a worker of a pool (baton_slots.h), on top of the client's calls
 * and events.
 *
 *   waits --a grant--> chose --the others are closed--> holds --lost--> waits
 *
 * Events and answers only update the contenders. settle() then makes the calls
 * that are missing, one at a time for each slot. All contenders of a worker
 * have the same tab name, so a slot never has two of them. An event with that
 * name also reveals a contender whose open got no answer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/client.h"
#include "client/events.h"
#include "client/names/names.h"
#include "client/names/slot_names.h"
#include "client/system.h"
#include "domain/feature.h"
#include "domain/reasons.h"
#include "domain/retry.h"
#include "util/text/utf8.h"

#define NO_SLOT  (-1)
#define RETRY_MS 500
/* No event tells us that an accepted hand-off has failed, so we ask this often.
 */
#define HANDOFF_MS       10000
#define CAPABILITIES_MAX 32
#define SUFFIX_BYTES     17 /* '#' and 64 bits in hex */
#define ANSWER_TAG       (BATON_SLOTS_TAG + BATON_SLOTS_MAX)

enum contender_call {
    CONTENDER_QUIET,
    CONTENDER_OPENS,
    CONTENDER_REPORTS, /* its features */
    CONTENDER_CHECKS,  /* whether its hand-off still runs */
    CONTENDER_CLOSES
};

struct contender {
    char group[BATON_SLOT_GROUP_BYTES];
    uint64_t session; /* 0: none that we know of */
    uint64_t ended;   /* this session and older ones are gone */
    enum contender_call call;
    uint64_t asked;    /* the session that the call is about */
    uint64_t featured; /* the last session that got our features */
    bool spent;        /* close it; a new one follows if the worker waits */
    uint64_t retry_ms; /* no call before this time */
    /* An offer that lapses gives the session a cooldown, in which its slot
     * could stay empty. So it's spent at this time. 0: it had no offer. */
    uint64_t lapse_ms;
    bool accepted;       /* that offer; it lasts while the hand-off runs */
    uint64_t told_epoch; /* of the last grant that the program has got */
};

struct baton_slots {
    struct baton *b;
    char namespace_name[NAME_BYTES_MAX + 1]; /* canonical, as in events */
    char tab[NAME_BYTES_MAX + 1];            /* canonical */
    char parent[NAME_BYTES_MAX + 1];         /* the pool's group; canonical */
    char pool[NAME_BYTES_MAX + 1];
    bool is_role;
    struct baton_capability capabilities[CAPABILITIES_MAX];
    size_t capabilities_n;
    char feature_names[FEATURES_BYTES_MAX];
    const char *features[FEATURES_MAX];
    size_t features_n;
    uint32_t stop_ms;
    const uint8_t *secret; /* NULL: each contender has a random one */
    bool contends;
    int chosen;               /* the slot that we keep, or NO_SLOT */
    bool told;                /* the program has its grant */
    struct baton_event grant; /* its strings are ours */
    char scope[SCOPE_BYTES];
    uint64_t accepted_ms; /* we accept no other offer until then */
    /* the last failure that the program heard of; OK: none since a success */
    enum baton_status reported;
    int slots_n;
    struct contender contenders[];
};

static struct baton_scope scope_of(const struct baton_slots *s, int slot)
{
    return (struct baton_scope){s->namespace_name, s->contenders[slot].group,
                                SLOT_DEVICE};
}

/* --- calls ---------------------------------------------------------------- */

static enum baton_status make_call(struct baton_slots *s, int slot,
                                   enum contender_call what)
{
    const struct baton_call call = {.tag = BATON_SLOTS_TAG + (uint64_t)slot};
    const uint64_t session = s->contenders[slot].session;
    if (what == CONTENDER_CLOSES) {
        /* A grant that the program never saw keeps its state for the next
         * holder. */
        Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
        op.end_reason = END_REASON(CLOSED);
        op.session = session;
        op.unseen_from = s->contenders[slot].told_epoch + 1;
        return ops_command(s->b, &call, &op.base, NULL);
    }
    if (what == CONTENDER_CHECKS) {
        const struct baton_query q = {.scope = scope_of(s, slot)};
        return baton_leader(s->b, &call, &q, NULL);
    }
    if (what == CONTENDER_REPORTS) {
        return baton_session_features(s->b, &call, session, s->features,
                                      s->features_n);
    }
    const struct baton_session_options o = {.scope = scope_of(s, slot),
                                            .tab = s->tab,
                                            .secret = s->secret,
                                            .capabilities = s->capabilities,
                                            .capabilities_n =
                                                s->capabilities_n};
    Pb__Contender names = PB__CONTENDER__INIT;
    names.pool = s->pool;
    names.slot = (uint32_t)slot;
    names.tab = s->tab;
    names.is_role = s->is_role;
    /* The name may belong to our contender on a lease that has ended. */
    const struct ops_opening more = {.replace = true,
                                     .parent = s->parent,
                                     .contender = &names,
                                     .stop_ms = s->stop_ms};
    return ops_open(s->b, &call, &o, more, NULL);
}

/* Returns the call that the slot needs next. */
static enum contender_call needed(struct baton_slots *s, int slot,
                                  uint64_t now_ms)
{
    struct contender *c = &s->contenders[slot];
    const bool waits = s->contends && s->chosen == NO_SLOT;
    if (c->call != CONTENDER_QUIET) {
        return CONTENDER_QUIET;
    }
    if (c->session == 0) {
        c->spent = false;
        c->lapse_ms = 0;
        c->accepted = false;
        return waits ? CONTENDER_OPENS : CONTENDER_QUIET;
    }
    /* A holder with stop_ms may take hours to yield, and closing its successor
     * would fail the hand-off. */
    if (waits && c->accepted && !c->spent && now_ms >= c->lapse_ms) {
        c->lapse_ms = s->accepted_ms = now_ms + HANDOFF_MS;
        return CONTENDER_CHECKS;
    }
    if (slot != s->chosen) {
        c->spent |= !waits || (c->lapse_ms != 0 && now_ms >= c->lapse_ms);
    }
    if (c->spent) {
        return CONTENDER_CLOSES;
    }
    return s->features_n > 0 && c->featured != c->session ? CONTENDER_REPORTS
                                                          : CONTENDER_QUIET;
}

static void settle(struct baton_slots *s, uint64_t now_ms)
{
    for (int slot = 0; slot < s->slots_n; slot++) {
        struct contender *c = &s->contenders[slot];
        const enum contender_call next = needed(s, slot, now_ms);
        if (next == CONTENDER_QUIET || now_ms < c->retry_ms) {
            continue;
        }
        if (make_call(s, slot, next) == BATON_OK) {
            c->call = next;
            c->asked = c->session;
        } else {
            c->retry_ms = now_ms + RETRY_MS; /* too many calls are in flight */
        }
    }
}

/* --- answers and events --------------------------------------------------- */

static void note_session(struct contender *c, uint64_t session)
{
    if (session > c->ended && session > c->session) {
        c->session = session;
    }
}

static void note_end(struct contender *c, uint64_t session)
{
    c->ended = max_u64(c->ended, session);
    if (c->session <= c->ended) {
        c->session = 0;
    }
}

static void unchoose(struct baton_slots *s)
{
    if (s->chosen != NO_SLOT) {
        s->contenders[s->chosen].spent = true;
    }
    s->chosen = NO_SLOT;
    s->told = false;
}

static void note_check(struct baton_slots *s, struct contender *c,
                       const struct baton_event *e)
{
    const bool goes_on =
        e->status == BATON_OK
            ? e->reply->handing_over || e->reply->session == c->asked
            : status_is_temporary(e->status);
    if (c->accepted && !goes_on) {
        c->accepted = false;
        c->lapse_ms = s->accepted_ms = client_now_ms();
    }
}

/* The take_ functions return true if the program gets the event. */
static bool take_answer(struct baton_slots *s, struct baton_event *e)
{
    if (e->tag - BATON_SLOTS_TAG >= (uint64_t)s->slots_n) {
        return false; /* to an offer; lapse_ms covers a failure */
    }
    struct contender *c = &s->contenders[e->tag - BATON_SLOTS_TAG];
    const enum contender_call call = c->call;
    c->call = CONTENDER_QUIET;
    if (call == CONTENDER_CHECKS) {
        note_check(s, c, e);
        return false;
    }
    if (call == CONTENDER_OPENS && e->status == BATON_OK) {
        note_session(c, e->reply->id);
        s->reported = BATON_OK;
        return false;
    }
    if (call == CONTENDER_REPORTS && e->status == BATON_OK) {
        c->featured = c->asked;
        return false;
    }
    /* NOT_ALLOWED: the session is on a lease of ours that has ended. */
    if (call != CONTENDER_OPENS &&
        (e->status == BATON_OK || e->status == BATON_NOT_FOUND ||
         e->status == BATON_NOT_ALLOWED)) {
        note_end(c, c->asked);
        return false;
    }
    c->retry_ms = client_now_ms() + RETRY_MS;
    /* CONFLICT: an earlier open took effect, and its event will follow. */
    if (e->status == BATON_CONFLICT || e->status == s->reported) {
        return false;
    }
    s->reported = e->status;
    e->tag = BATON_SLOTS_TAG;
    return true;
}

static void take_grant(struct baton_slots *s, int slot,
                       const struct baton_event *e)
{
    struct contender *c = &s->contenders[slot];
    if (s->chosen == slot) {
        return; /* repeated behind the answer to its open */
    }
    if (s->chosen != NO_SLOT || c->spent || !s->contends) {
        c->spent = true;
        return;
    }
    s->chosen = slot;
    s->accepted_ms = 0;
    (void)snprintf(s->scope, sizeof s->scope, "%s", e->scope);
    s->grant = *e;
    s->grant.scope = s->scope;
    s->grant.device = SLOT_DEVICE;
    s->grant.tab = s->tab;
    s->grant.kind = strcmp(e->kind, "IDLE") == 0 ? "IDLE" : "";
    s->grant.json = "";
    s->grant.message = "";
}

/* A better worker gets offers for all slots at once. If it accepted them all,
 * every holder would stop for it. */
static void take_offer(struct baton_slots *s, struct contender *c,
                       const struct baton_event *e)
{
    const uint64_t now_ms = client_now_ms();
    const struct baton_call call = {.tag = ANSWER_TAG};
    c->lapse_ms = now_ms + e->deadline_ms;
    c->accepted = s->chosen == NO_SLOT && !c->spent &&
                  now_ms >= s->accepted_ms &&
                  baton_answer(s->b, &call, e, true) == BATON_OK;
    if (c->accepted) {
        s->accepted_ms = now_ms + HANDOFF_MS;
        c->lapse_ms = s->accepted_ms;
    }
}

static bool take_role(struct baton_slots *s, int slot,
                      const struct baton_event *e)
{
    struct contender *c = &s->contenders[slot];
    const bool chosen = slot == s->chosen && e->session == s->grant.session;
    const bool told = chosen && s->told;
    if (e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN) {
        note_end(c, e->session); /* a holder had BATON_LOST before */
        return false;
    }
    note_session(c, e->session);
    if (!chosen && e->session != c->session) {
        return false;
    }
    if (e->type == BATON_GRANTED) {
        take_grant(s, slot, e);
    } else if (e->type == BATON_OFFERED) {
        take_offer(s, c, e);
    } else if (e->type == BATON_YIELD && told) {
        return true;
    } else if (e->type == BATON_YIELD || e->type == BATON_LOST) {
        /* A session that lost may have a cooldown; a new one has none. */
        c->spent = true;
        if (chosen) {
            unchoose(s);
        }
        return told;
    }
    return false;
}

/* Contenders whose events hadn't come yet get no BATON_SESSION_CLOSED. An open
 * in flight may still be answered with a session of the old lease. */
static void take_lease_end(struct baton_slots *s)
{
    for (int slot = 0; slot < s->slots_n; slot++) {
        struct contender *c = &s->contenders[slot];
        note_end(c, c->session);
        c->spent = true;
    }
}

/* Returns the slot in whose group the event happened to our contender. */
static int slot_of(const struct baton_slots *s, const struct baton_event *e)
{
    const size_t n = strlen(s->namespace_name);
    if (e->tag != 0 || strcmp(e->tab, s->tab) != 0 ||
        strncmp(e->scope, s->namespace_name, n) != 0 || e->scope[n] != '/') {
        return NO_SLOT;
    }
    for (int slot = 0; slot < s->slots_n; slot++) {
        if (strncmp(e->scope + n + 1, s->contenders[slot].group,
                    BATON_SLOT_GROUP_BYTES - 1) == 0) {
            return slot;
        }
    }
    return NO_SLOT;
}

static bool take_event(struct baton_slots *s, struct baton_event *e)
{
    if (e->type == BATON_DONE) {
        return e->tag < BATON_SLOTS_TAG || take_answer(s, e);
    }
    if (e->type == BATON_LEASE_ENDED) {
        take_lease_end(s);
        return true;
    }
    const int slot = slot_of(s, e);
    if (slot == NO_SLOT) {
        return true;
    }
    /* The holder also leads the slot's group, which has no other device. */
    const bool ends =
        e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN;
    return (ends || !e->group_scope) && take_role(s, slot, e);
}

/* A program that is busy with its work can't close a second slot. So the grant
 * waits until no other contender is left. */
static bool grant_is_ready(const struct baton_slots *s)
{
    if (s->chosen == NO_SLOT || s->told) {
        return false;
    }
    for (int slot = 0; slot < s->slots_n; slot++) {
        const struct contender *c = &s->contenders[slot];
        if (slot != s->chosen &&
            (c->session != 0 || c->call != CONTENDER_QUIET)) {
            return false;
        }
    }
    return true;
}

bool baton_slots_poll(struct baton_slots *s, int timeout_ms,
                      struct baton_event *out)
{
    if (client_is_inherited(s->b)) {
        return baton_poll(s->b, timeout_ms, out);
    }
    const uint64_t until_ms =
        timeout_ms < 0 ? UINT64_MAX : client_now_ms() + (uint64_t)timeout_ms;
    for (;;) {
        /* Waiting events come first: one of them may end the grant. */
        if (baton_poll(s->b, 0, out)) {
            if (take_event(s, out)) {
                return true;
            }
            continue;
        }
        const uint64_t now_ms = client_now_ms();
        settle(s, now_ms);
        if (grant_is_ready(s)) {
            s->told = true;
            s->contenders[s->chosen].told_epoch = s->grant.epoch;
            *out = s->grant;
            return true;
        }
        if (now_ms >= until_ms) {
            return false;
        }
        if (baton_poll(s->b, (int)min_u64(until_ms - now_ms, RETRY_MS), out) &&
            take_event(s, out)) {
            return true;
        }
    }
}

int baton_slots_held(const struct baton_slots *s, struct baton_handover *out)
{
    if (!s->told || client_is_inherited(s->b)) {
        return NO_SLOT;
    }
    if (out != NULL) {
        *out = (struct baton_handover){.scope = scope_of(s, s->chosen),
                                       .session = s->grant.session,
                                       .epoch = s->grant.epoch};
    }
    return s->chosen;
}

void slots_set_role(struct baton_slots *s)
{
    ASSERT(s->slots_n == 1);
    s->is_role = true;
}

void slots_set_stop_ms(struct baton_slots *s, uint32_t stop_ms)
{
    s->stop_ms = stop_ms;
}

void slots_set_secret(struct baton_slots *s, const uint8_t *secret)
{
    s->secret = secret;
}

uint64_t slots_contender(const struct baton_slots *s, int slot)
{
    ASSERT(slot >= 0 && slot < s->slots_n);
    return s->contenders[slot].session;
}

void baton_slots_contend(struct baton_slots *s, bool contend)
{
    s->contends = contend;
    if (!contend) {
        unchoose(s);
    }
}

/* --- opening -------------------------------------------------------------- */

/* Returns what is wrong with the options; NULL: nothing. */
static const char *fault_of(const struct baton *b,
                            const struct baton_slots_options *o)
{
    const char *fault =
        client_is_inherited(b) ? CLIENT_INHERITED : slot_names_fault(&o->pool);
    if (fault != NULL) {
        return fault;
    }
    if (o->slots == 0 || o->slots > BATON_SLOTS_MAX) {
        return "a pool has 1 to 256 slots";
    }
    if (o->capabilities_n > CAPABILITIES_MAX) {
        return "too many capabilities: at most 32";
    }
    if (!features_are_valid((char **)(uintptr_t)o->features, o->features_n)) {
        return "features must be at most 16 different names of up to 32 "
               "letters, digits, '_', '.', ':' or '-', and 128 bytes in all";
    }
    if (o->worker != NULL && !utf8_is_name(codec_text(o->worker), SIZE_MAX)) {
        return "a worker's name must be UTF-8 without control characters or /";
    }
    return baton_serves(b, o->pool.namespace_name)
               ? NULL
               : "the cluster map puts this namespace into another cluster: "
                 "open a client for it with baton_open_for()";
}

static void name_tab(struct baton_slots *s, const char *worker, uint64_t suffix)
{
    char name[NAME_BYTES_MAX + 1];
    char given[NAME_BYTES_MAX + SUFFIX_BYTES + 1];
    names_form(worker != NULL ? worker : "worker", name);
    size_t n = min_u64(strlen(name), NAME_BYTES_MAX - SUFFIX_BYTES);
    while (n > 0 && ((uint8_t)name[n] & 0xc0) == 0x80) {
        n--; /* not within a character */
    }
    (void)snprintf(given, sizeof given, "%.*s#%016llx", (int)n, name,
                   (unsigned long long)suffix);
    names_form(given, s->tab);
}

static void copy_options(struct baton_slots *s,
                         const struct baton_slots_options *o)
{
    names_form(o->pool.namespace_name, s->namespace_name);
    names_form(o->pool.group, s->parent);
    (void)snprintf(s->pool, sizeof s->pool, "%s",
                   o->pool.name != NULL ? o->pool.name : SLOT_POOL_DEFAULT);
    for (; s->capabilities_n < o->capabilities_n; s->capabilities_n++) {
        s->capabilities[s->capabilities_n] = o->capabilities[s->capabilities_n];
    }
    for (char *at = s->feature_names; s->features_n < o->features_n;) {
        s->features[s->features_n] = at;
        at = stpcpy(at, o->features[s->features_n++]) + 1;
    }
    s->slots_n = (int)o->slots;
    for (uint32_t slot = 0; slot < o->slots; slot++) {
        struct baton_scope scope;
        const enum baton_status status =
            baton_slot_scope(&o->pool, slot, s->contenders[slot].group, &scope);
        ASSERT(status == BATON_OK);
    }
}

enum baton_status baton_slots_open(struct baton *b,
                                   const struct baton_slots_options *o,
                                   struct baton_slots **out, char *error,
                                   size_t error_bytes)
{
    const char *fault = fault_of(b, o);
    uint64_t suffix = 0;
    if (fault != NULL) {
        (void)snprintf(error, error_bytes, "%s", fault);
        return BATON_INVALID;
    }
    if (!client_fill_random(&suffix, sizeof suffix)) {
        (void)snprintf(error, error_bytes, "out of random numbers");
        return BATON_UNAVAILABLE;
    }
    struct baton_slots *s =
        client_alloc(sizeof *s + o->slots * sizeof s->contenders[0]);
    s->b = b;
    s->contends = true;
    s->chosen = NO_SLOT;
    name_tab(s, o->worker, suffix);
    copy_options(s, o);
    *out = s;
    return BATON_OK;
}

void baton_slots_free(struct baton_slots *s)
{
    free(s);
}
