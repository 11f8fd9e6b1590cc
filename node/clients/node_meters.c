#include "node/clients/node_meters.h"

#include <xxhash.h>

#include "node/node_state.h"
#include "session/exempt.h"
#include "session/ops.h"
#include "session/usage.h"

/* A write takes so many tokens, so that the quota is the refill of each ms. */
#define WRITE_TOKENS 1000u
/* So many commands a second may learn from the log that their namespace is
 * full. */
#define REFUSALS_A_SECOND 100u
/* After this time without a write, a meter equals a new one. */
#define IDLE_MS 2000u

struct meter {
    uint64_t key;
    struct list_node in_age;
    uint64_t used_ms;
    uint64_t spent;    /* tokens that the bucket of writes lacked then */
    uint64_t refused;  /* and that of refusals */
    uint64_t now_n;    /* writes in the second of used_ms */
    uint64_t before_n; /* and in the second before it */
};

static uint64_t key_of(const struct node *n, struct bytes name)
{
    return XXH3_64bits_withSeed(name.data, name.n, n->options.seed);
}

void node_meters_init(struct node *n)
{
    struct meters *meters = &n->meters;
    uint32_t size = 16;
    meters->max = registry_pool_sizes(&n->options.registry_limits).namespaces_n;
    while (size <= 2 * meters->max) {
        size *= 2;
    }
    meters->all = calloc(meters->max, sizeof *meters->all);
    ASSERT(meters->all != NULL);
    map_grow(&meters->by_name, size);
    list_init(&meters->by_age);
}

void node_meters_fini(struct node *n)
{
    free(n->meters.all);
    map_fini(&n->meters.by_name);
}

/* Returns a meter that is in neither the map nor the list. The oldest one is
 * reused as soon as it is idle, so that few pages are touched. */
static struct meter *meter_take(struct node *n)
{
    struct meters *meters = &n->meters;
    const uint32_t used_n = meters->by_name.n;
    if (used_n > 0) {
        struct meter *m =
            LIST_OWNER(list_first(&meters->by_age), struct meter, in_age);
        if (used_n == meters->max || m->used_ms + IDLE_MS <= n->now_ms) {
            (void)map_take(&meters->by_name, m->key, m);
            list_remove(&m->in_age);
            return m;
        }
    }
    return &meters->all[used_n];
}

static uint64_t last_second_of(const struct meter *m, uint64_t now_ms)
{
    const uint64_t seconds = now_ms / 1000 - m->used_ms / 1000;
    return seconds == 0 ? m->before_n : seconds == 1 ? m->now_n : 0;
}

static uint64_t refilled(uint64_t spent, uint64_t a_second, uint64_t after_ms)
{
    return spent - min_u64(spent, min_u64(after_ms, IDLE_MS) * a_second);
}

static bool is_empty(uint64_t spent, uint64_t a_second)
{
    return spent + WRITE_TOKENS > a_second * WRITE_TOKENS;
}

/* Returns the namespace's meter, as of now. */
static struct meter *meter_need(struct node *n, struct bytes name,
                                uint64_t quota)
{
    const uint64_t key = key_of(n, name);
    struct meter *m = map_get(&n->meters.by_name, key);
    if (m == NULL) {
        m = meter_take(n);
        *m = (struct meter){.key = key, .used_ms = n->now_ms};
        map_add(&n->meters.by_name, key, m);
    }
    list_remove(&m->in_age);
    list_append(&n->meters.by_age, &m->in_age);
    m->before_n = last_second_of(m, n->now_ms);
    m->now_n = n->now_ms / 1000 == m->used_ms / 1000 ? m->now_n : 0;
    /* The quota may be new, or lower than before. */
    m->spent = refilled(min_u64(m->spent, quota * WRITE_TOKENS), quota,
                        n->now_ms - m->used_ms);
    m->refused =
        refilled(m->refused, REFUSALS_A_SECOND, n->now_ms - m->used_ms);
    m->used_ms = n->now_ms;
    return m;
}

/* Empty: the command is about a session that doesn't exist. */
static struct bytes namespace_of(const struct node *n, const Pb__Command *c)
{
    struct session_view session;
    struct asked asked;
    if (c->op_case == PB__COMMAND__OP_UPDATE_SESSION) {
        const enum baton_status status =
            registry_session(n->registry, c->update_session->session, &session);
        return status == BATON_OK ? session.namespace_name : codec_text("");
    }
    /* A relay's reservation counts for its user's namespace. */
    if (c->op_case == PB__COMMAND__OP_OPEN_SESSION && op_has_parent(c) &&
        c->open_session->parent_namespace[0] != '\0') {
        return codec_text(c->open_session->parent_namespace);
    }
    (void)asked_of_command(c, &asked);
    return codec_text(asked.parts[ASKED_NAMESPACE]);
}

/* True if the log would probably refuse the command for the namespace's quota
 * or share. */
static bool is_hopeless(const struct node *n, const Pb__Command *c,
                        struct refusal *out)
{
    struct asked asked;
    (void)asked_of_command(c, &asked);
    const struct usage u =
        registry_usage(n->registry, codec_text(asked.parts[ASKED_NAMESPACE]));
    if (c->op_case == PB__COMMAND__OP_OPEN_SESSION) {
        *out = (struct refusal){BATON_BUSY, REASON_AT_SESSIONS,
                                (int64_t)u.limit.of[QUOTA_SESSIONS]};
        return !c->open_session->replace &&
               u.used.of[QUOTA_SESSIONS] >= u.limit.of[QUOTA_SESSIONS];
    }
    *out = (struct refusal){BATON_BUSY, REASON_AT_SHARED,
                            (int64_t)u.limit.of[QUOTA_SHARED_BYTES]};
    return registry_write_exceeds(n->registry, c);
}

bool node_meters_admit(struct node *n, const Pb__Command *command,
                       struct refusal *out)
{
    if ((op_of(command)->traits & OP_METERED) == 0 ||
        exempt_is_receipt(command)) {
        return true;
    }
    const struct bytes name = namespace_of(n, command);
    const uint64_t quota = registry_quota(n->registry, name).of[QUOTA_WRITES];
    struct meter *m = meter_need(n, name, quota);
    bool throttled =
        is_empty(m->refused, REFUSALS_A_SECOND) && is_hopeless(n, command, out);
    if (!throttled && quota != 0 && is_empty(m->spent, quota)) {
        throttled = true;
        *out =
            (struct refusal){BATON_BUSY, REASON_WRITES_QUOTA, (int64_t)quota};
    }
    if (!throttled) {
        m->spent += quota != 0 ? WRITE_TOKENS : 0;
        m->now_n++;
        return true;
    }
    if (exempt_from_throttle(n->registry, command)) {
        return true;
    }
    /* A new leader may not have applied what makes the command exempt. */
    if (!node_leads(n)) {
        *out = (struct refusal){BATON_BUSY, REASON_NONE, 0};
    }
    n->counters.commands_throttled++;
    return false;
}

void node_meters_refused(struct node *n, const Pb__Command *command,
                         uint32_t reason)
{
    if (reason != REASON_SESSIONS_QUOTA && reason != REASON_SESSIONS_SHARE &&
        reason != REASON_SHARED_QUOTA && reason != REASON_SHARED_SHARE &&
        reason != REASON_MEMBER_SHARE) {
        return;
    }
    const struct bytes name = namespace_of(n, command);
    struct meter *m =
        meter_need(n, name, registry_quota(n->registry, name).of[QUOTA_WRITES]);
    /* Commands that were in the log together leave a debt. */
    m->refused = min_u64(m->refused + WRITE_TOKENS,
                         (uint64_t)IDLE_MS * REFUSALS_A_SECOND);
}

uint64_t node_meters_rate(const struct node *n, struct bytes namespace_name)
{
    const struct meter *m =
        map_get(&n->meters.by_name, key_of(n, namespace_name));
    return m == NULL ? 0 : last_second_of(m, n->now_ms);
}
