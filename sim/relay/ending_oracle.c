#include "sim/relay/ending_oracle.h"

#include <stdlib.h>
#include <string.h>

#include "domain/reasons.h"
#include "sim/relay/page.h"
#include "sim/relay/relay_admin.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/facts.h"

enum truth {
    /* of a process */
    KILLED = 1 << 0,
    STOPPED = 1 << 1,
    PAUSED = 1 << 2,
    CUT_OFF = 1 << 3, /* one of its links was cut, reset or slow */
    HUNG_UP = 1 << 4,
    CHANGED_USER = 1 << 5,
    /* of a tab */
    SAID_GOODBYE = 1 << 6,
    SAID_FROZEN = 1 << 7,
    FROZE = 1 << 8,
    RESIGNED = 1 << 9,
    /* of the whole run */
    NODES_FAILED = 1 << 10,
    TOLD_TO_DEMOTE = 1 << 11,
    TOLD_TO_HAND_OFF = 1 << 12,
    TOLD_TO_RESIGN = 1 << 13,
    TOLD_TO_FORGET = 1 << 14,
    TOLD_TO_REMOVE = 1 << 15,
    NODES_REFUSED = 1 << 16, /* for a quota, a permission or overload */
};

/* The causes of a process, when that is the session's relay. */
#define OF_RELAY(causes) ((uint32_t)(causes) << 24)
#define UNREACHABLE      (KILLED | PAUSED | CUT_OFF)
#define NO_RENEWALS      (NODES_FAILED | NODES_REFUSED)

/* A tab is named by its page's life and its place. */
#define TAB_KEY(life, place) ((uint64_t)(life) * BROWSER_TABS + (place))

struct ending_oracle {
    struct sim_world *world;
    uint32_t of_run;
    uint32_t of_hosts[SIM_HOSTS_END];
    uint32_t *of_tabs; /* by TAB_KEY() */
    size_t tabs_n;
    struct map life_hosts;
    struct map lease_relays;   /* the relay's host */
    struct map session_hosts;  /* of pages and workers */
    struct map session_tabs;   /* of pages */
    struct map session_leases; /* the latest */
};

struct ending_oracle *ending_oracle_new(struct sim_world *w)
{
    struct ending_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    return o;
}

void ending_oracle_free(struct ending_oracle *o)
{
    free(o->of_tabs);
    map_fini(&o->life_hosts);
    map_fini(&o->lease_relays);
    map_fini(&o->session_hosts);
    map_fini(&o->session_tabs);
    map_fini(&o->session_leases);
    free(o);
}

/* --- what really happened ------------------------------------------------- */

static uint32_t truth_of_order(int64_t order)
{
    static const uint32_t truths[ADMIN_VERBS_N] = {
        [ADMIN_DEMOTE] = TOLD_TO_DEMOTE, [ADMIN_HANDOFF] = TOLD_TO_HAND_OFF,
        [ADMIN_RESIGN] = TOLD_TO_RESIGN, [ADMIN_FORGET] = TOLD_TO_FORGET,
        [ADMIN_REMOVE] = TOLD_TO_REMOVE,
    };
    return truths[relay_admin_verb_of(order)];
}

static bool is_node(uint32_t host)
{
    return host <= SIM_NODES_MAX;
}

static void note_link(struct ending_oracle *o, uint32_t a, uint32_t b)
{
    o->of_hosts[a] |= CUT_OFF;
    o->of_hosts[b] |= CUT_OFF;
    o->of_run |= is_node(a) && is_node(b) ? NODES_FAILED : 0;
}

void ending_oracle_action(struct ending_oracle *o, const struct sim_action *x)
{
    const enum sim_verb v = x->verb;
    if (v == SIM_OPERATE) {
        o->of_run |= truth_of_order(x->v);
    } else if (v == SIM_LOGIN) {
        o->of_hosts[x->a] |= CHANGED_USER;
    } else if (v == SIM_CUT || v == SIM_CLOG || v == SIM_NARROW ||
               v == SIM_RESET) {
        note_link(o, x->a, x->b);
    } else if (v == SIM_HOSTILE || is_node(x->a)) {
        o->of_run |= NODES_FAILED;
    } else if (v == SIM_CRASH || v == SIM_POWER) {
        o->of_hosts[x->a] |= KILLED;
    } else if (v == SIM_STOP) {
        o->of_hosts[x->a] |= STOPPED;
    } else if (v == SIM_PAUSE || v == SIM_SUSPEND) {
        o->of_hosts[x->a] |= PAUSED;
    }
}

void ending_oracle_page_begins(struct ending_oracle *o,
                               const struct sim_page *p)
{
    const size_t n = TAB_KEY(p->browser.life + 1, 0);
    ASSERT(n > o->tabs_n);
    o->of_tabs = realloc(o->of_tabs, n * sizeof *o->of_tabs);
    ASSERT(o->of_tabs != NULL);
    memset(o->of_tabs + o->tabs_n, 0, (n - o->tabs_n) * sizeof *o->of_tabs);
    o->tabs_n = n;
    (void)facts_first(&o->life_hosts, p->browser.life, p->process.client->host);
}

void ending_oracle_tabs(struct ending_oracle *o, const struct sim_page *p)
{
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        o->of_tabs[TAB_KEY(p->browser.life, i)] |=
            p->browser.tabs[i].frozen ? FROZE : 0;
    }
}

void ending_oracle_frame(struct ending_oracle *o, const struct sim_page *p,
                         const Pb__TabFrame *frame)
{
    if (frame->op_case == PB__TAB_FRAME__OP_LEAVE) {
        o->of_tabs[TAB_KEY(p->browser.life, frame->leave->tab - 1)] |=
            frame->leave->frozen ? SAID_FROZEN : SAID_GOODBYE;
    } else if (frame->op_case == PB__TAB_FRAME__OP_RESIGN) {
        o->of_tabs[TAB_KEY(p->browser.life, frame->resign->tab - 1)] |=
            RESIGNED;
    }
}

void ending_oracle_hung_up(struct ending_oracle *o, const struct sim_page *p)
{
    o->of_hosts[p->process.client->host] |= HUNG_UP;
}

/* --- what the log says ---------------------------------------------------- */

/* Returns the causes of which one must have happened; UINT32_MAX: the reason
 * names no cause outside the cluster. The model checks those (S11, S12). */
static uint32_t causes_of(Pb__EndReason reason, bool of_page)
{
    static const uint32_t causes[] = {
        [END_REASON(CLOSED)] = SAID_GOODBYE,
        [END_REASON(FROZEN)] = SAID_FROZEN,
        [END_REASON(DISCONNECTED)] = KILLED | STOPPED | HUNG_UP | CUT_OFF,
        [END_REASON(SILENT)] = FROZE | PAUSED | CUT_OFF,
        [END_REASON(SLOW)] = PAUSED | CUT_OFF,
        [END_REASON(RELAY_STOPPED)] = OF_RELAY(STOPPED),
        [END_REASON(RELAY_LOST)] = OF_RELAY(UNREACHABLE) | NO_RENEWALS,
        [END_REASON(LEASE_EXPIRED)] = UNREACHABLE | NO_RENEWALS,
        [END_REASON(RATE_LIMITED)] = NODES_REFUSED,
        [END_REASON(REFUSED)] = NODES_REFUSED | CHANGED_USER,
        [END_REASON(REMOVED)] = TOLD_TO_REMOVE,
        [END_REASON(FORGOTTEN)] = TOLD_TO_FORGET,
        [END_REASON(DEMOTED)] = TOLD_TO_DEMOTE | PAUSED | CUT_OFF,
        [END_REASON(HANDOFF)] = TOLD_TO_HAND_OFF,
        [END_REASON(RESIGNED)] = TOLD_TO_RESIGN | RESIGNED,
        [END_REASON(REPLACED)] = UINT32_MAX,
        [END_REASON(OUTRANKED)] = UINT32_MAX,
        [END_REASON(ROTATION)] = UINT32_MAX,
        [END_REASON(IDLE)] = UINT32_MAX,
    };
    if (!of_page && reason == END_REASON(CLOSED)) {
        return STOPPED;
    }
    if (!of_page && reason == END_REASON(HANDOFF)) {
        return UINT32_MAX; /* the cluster balances partitions by itself */
    }
    return (size_t)reason < countof(causes) ? causes[reason] : 0;
}

static uint32_t truth_of(const struct ending_oracle *o, uint64_t session,
                         uint64_t host)
{
    uint64_t tab = 0;
    uint64_t lease = 0;
    uint64_t relay = 0;
    uint32_t truth = o->of_run | o->of_hosts[host];
    truth |= o->world->refused_us != 0 ? NODES_REFUSED : 0;
    if (facts_get(&o->session_tabs, session, &tab)) {
        truth |= o->of_tabs[tab];
    }
    if (facts_get(&o->session_leases, session, &lease) &&
        facts_get(&o->lease_relays, lease, &relay)) {
        truth |= OF_RELAY(o->of_hosts[relay]);
    }
    return truth;
}

static void judge(struct ending_oracle *o, const Pb__Event *e, uint64_t session)
{
    uint64_t host = 0;
    if (!facts_get(&o->session_hosts, session, &host)) {
        return;
    }
    const uint32_t causes =
        causes_of(e->end_reason, host < SIM_HOST_OF_SERVER(0));
    o->world->coverage.endings_judged++;
    if (causes != UINT32_MAX && (causes & truth_of(o, session, host)) == 0) {
        sim_world_fail(o->world, SIM_UNSAFE, "P9",
                       "revision %llu ends session %llu of %s as `%s`, but "
                       "nothing of that kind happened",
                       (unsigned long long)e->revision,
                       (unsigned long long)session,
                       page_oracle_host((uint32_t)host).text,
                       end_reason_name(e->end_reason));
    }
}

/* Reads the number after a prefix; NULL: the name begins differently. */
static const char *number_after(const char *name, const char *prefix,
                                uint64_t *out)
{
    const size_t n = strlen(prefix);
    char *end = NULL;
    if (strncmp(name, prefix, n) != 0) {
        return NULL;
    }
    *out = strtoull(name + n, &end, 10);
    return end == name + n ? NULL : end;
}

static void note_session(struct ending_oracle *o, const Pb__Event *e)
{
    uint64_t number = 0;
    uint64_t place = 0;
    uint64_t host = 0;
    const char *rest = number_after(e->tab, "tab-", &number);
    if (rest != NULL && number_after(rest, "-", &place) != NULL &&
        facts_get(&o->life_hosts, number, &host)) {
        (void)facts_first(&o->session_hosts, e->session, host);
        (void)facts_first(&o->session_tabs, e->session, TAB_KEY(number, place));
    } else if (number_after(e->tab, "w", &number) != NULL) {
        (void)facts_first(&o->session_hosts, e->session,
                          SIM_HOST_OF_WORKER(number));
    }
}

void ending_oracle_event(struct ending_oracle *o, const Pb__Event *e)
{
    uint64_t relay = 0;
    if (e->kind == PB__EVENT_KIND__LEASE_OPENED &&
        number_after(e->text, RELAY_LABEL, &relay) != NULL) {
        (void)facts_first(&o->lease_relays, e->lease, SIM_HOST_OF_RELAY(relay));
    }
    /* Older commands don't say whether a session is behind a relay. */
    if (e->kind == PB__EVENT_KIND__SESSION_OPENED &&
        e->transport != PB__TRANSPORT__TRANSPORT_NONE) {
        note_session(o, e);
    }
    if (e->kind == PB__EVENT_KIND__SESSION_OPENED ||
        e->kind == PB__EVENT_KIND__SESSION_ATTACHED) {
        facts_drop(&o->session_leases, e->session);
        (void)facts_first(&o->session_leases, e->session, e->lease);
    }
    if (e->end_reason != END_REASON(NONE)) {
        const bool of_session = e->kind == PB__EVENT_KIND__SESSION_CLOSED ||
                                e->kind == PB__EVENT_KIND__SESSION_DETACHED;
        judge(o, e, of_session ? e->session : e->previous_session);
    }
}
