#include "sim/relay/browser.h"

#include <stdio.h>
#include <string.h>

#include "proto/codec.h"

/* The first ids of requests: two for each tab that give up a baton, and one
 * that opens it. */
#define ID_GIVE 100u
#define ID_OPEN 200u
/* as in web/src/host/path.ts */
#define ANSWERED_MS 1000u

/* --- frames to the relay -------------------------------------------------- */

static void say(const struct browser *b, const Pb__TabFrame *f)
{
    if (b->connected) {
        b->say(b->arg, f);
    }
}

struct tab_opening {
    Pb__TabOpen open;
    char name[BATON_SECRET_BYTES + 32];
    uint8_t secret[BATON_SECRET_BYTES];
    Pb__Capability priority;
    Pb__Capability *capabilities[1];
};

static void fill_open(struct browser *b, uint32_t i, struct tab_opening *out)
{
    struct browser_tab *t = &b->tabs[i];
    memset(out->name, 's', sizeof out->name);
    (void)snprintf(out->name, sizeof out->name, "tab-%u-%u", b->life, i);
    memcpy(out->secret, out->name, sizeof out->secret);
    out->secret[sizeof out->secret - 1] ^= b->goodbyes[i];
    if (b->renamed[i] > 0) {
        (void)snprintf(out->name, sizeof out->name, "tab-%u-%u-%u", b->life, i,
                       b->renamed[i]);
    }
    pb__capability__init(&out->priority);
    out->priority.key = PB__CAPABILITY_KEY__PRIORITY;
    out->priority.value = b->priority;
    out->capabilities[0] = &out->priority;
    pb__tab_open__init(&out->open);
    out->open.tab = i + 1;
    out->open.name = out->name;
    out->open.session = t->session;
    out->open.failover_ms = b->failover_ms;
    out->open.secret =
        codec_binary((struct bytes){out->secret, sizeof out->secret});
    out->open.capabilities = out->capabilities;
    out->open.n_capabilities = b->priority != 0;
    if (browser_is_contender(b, i)) {
        out->open.slot = (char *)BROWSER_ROLE "/0";
        out->open.is_role = true;
    }
    t->since_ms = b->now_ms;
    t->seated = false;
    t->lead[0].granted = false;
    t->lead[1].granted = false;
    memcpy(t->gave, t->unsaid, sizeof t->gave);
}

static void open_tab(struct browser *b, uint32_t i)
{
    struct tab_opening o;
    b->tabs[i].open = true;
    b->tabs[i].frozen = false;
    b->tabs[i].heard = false;
    fill_open(b, i, &o);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_OPEN;
    f.open = &o.open;
    f.id = ID_OPEN + i;
    say(b, &f);
}

void browser_hang_up(struct browser *b)
{
    b->connected = false;
    b->echoes = 0;
    b->late_pings = 0;
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        b->tabs[i].seated = false;
    }
}

void browser_greet(struct browser *b, Pb__TabHello hello)
{
    struct tab_opening all[BROWSER_TABS];
    Pb__TabOpen *tabs[BROWSER_TABS];
    ASSERT(!b->connected);
    b->connected = true;
    hello.version = 1;
    hello.device = b->device;
    hello.tabs = tabs;
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        if (b->tabs[i].open && !b->tabs[i].frozen) {
            fill_open(b, i, &all[i]);
            b->tabs[i].heard = true;
            tabs[hello.n_tabs] = &all[i].open;
            hello.n_tabs++;
        }
    }
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_HELLO;
    f.hello = &hello;
    say(b, &f);
}

static void say_yielded(struct browser *b, uint32_t i, uint32_t level)
{
    struct browser_tab *t = &b->tabs[i];
    t->unsaid[level] = b->connected ? 0 : t->gave[level];
    Pb__TabYielded y = PB__TAB_YIELDED__INIT;
    y.tab = i + 1;
    y.level = (Pb__Level)(level + 1);
    y.epoch = t->gave[level];
    y.state = codec_binary(codec_text("work"));
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_YIELDED;
    f.yielded = &y;
    f.id = ID_GIVE + 2 * i + level;
    say(b, &f);
}

/* A tab that gives up its device also stops in the group. */
static void give_up(struct browser_tab *t, uint32_t level)
{
    t->gave[level] = t->lead[level].epoch;
    t->lead[level] = (struct browser_lead){0};
    t->lead[1] = (struct browser_lead){0};
}

uint64_t browser_step(struct browser *b)
{
    uint64_t next_ms = UINT64_MAX;
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        struct browser_tab *t = &b->tabs[i];
        for (uint32_t level = 2; !t->frozen && level-- > 0;) {
            const uint64_t stop_ms = t->lead[level].stop_ms;
            if (stop_ms > b->now_ms) {
                next_ms = min_u64(next_ms, stop_ms);
            } else if (stop_ms != 0) {
                give_up(t, level);
                say_yielded(b, i, level);
            }
        }
    }
    return next_ms;
}

/* --- frames from the relay ------------------------------------------------ */

/* Returns when the tab sent its last echo that the relay has counted. */
static uint64_t counted_from(const struct browser *b, uint32_t i,
                             uint32_t echoes)
{
    for (uint32_t n = echoes; n > 0 && n + BROWSER_ECHOS > b->echoes; n--) {
        if ((b->echo[n % BROWSER_ECHOS].tabs & (1u << i)) != 0) {
            return max_u64(b->echo[n % BROWSER_ECHOS].sent_ms,
                           b->tabs[i].since_ms);
        }
    }
    return b->tabs[i].since_ms;
}

/* Returns a bit for each tab with an old echo that the relay hasn't counted. */
static uint32_t tabs_unheard(const struct browser *b)
{
    uint32_t tabs = 0;
    for (uint32_t n = b->echoes;
         n > b->counted && n + BROWSER_ECHOS > b->echoes; n--) {
        if (b->now_ms > b->echo[n % BROWSER_ECHOS].sent_ms + ANSWERED_MS) {
            tabs |= b->echo[n % BROWSER_ECHOS].tabs;
        }
    }
    return tabs;
}

static void judge_path(struct browser *b, const Pb__Ping *ping)
{
    const bool lapsed = b->right_until_ms != 0 && b->now_ms > b->right_until_ms;
    b->right_until_ms =
        ping->echoes > b->counted && ping->right_ms != 0
            ? b->echo[ping->echoes % BROWSER_ECHOS].sent_ms + ping->right_ms
            : 0;
    b->counted = ping->echoes;
    if (lapsed || tabs_unheard(b) != 0) {
        b->late_pings++;
    } else if (b->echoes == b->counted) {
        b->late_pings = 0;
    }
}

uint64_t browser_lag_ms(const struct browser *b)
{
    return b->echoes > b->counted
               ? b->now_ms - b->echo[(b->counted + 1) % BROWSER_ECHOS].sent_ms
               : 0;
}

static void take_ping(struct browser *b, const Pb__Ping *ping)
{
    uint32_t tabs[BROWSER_TABS];
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.seq = ping->seq;
    echo.tabs = tabs;
    uint32_t bits = 0;
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        struct browser_tab *t = &b->tabs[i];
        if (!t->open || t->frozen) {
            continue;
        }
        tabs[echo.n_tabs] = i + 1;
        echo.n_tabs++;
        bits |= 1u << i;
        uint64_t from_ms = counted_from(b, i, ping->echoes);
        for (int l = 0; l < 2; l++) {
            if (t->lead[l].granted) {
                t->lead[l].until_ms =
                    max_u64(t->lead[l].until_ms, from_ms + ping->right_ms);
            }
        }
    }
    judge_path(b, ping);
    b->echoes++;
    b->echo[b->echoes % BROWSER_ECHOS].sent_ms = b->now_ms;
    b->echo[b->echoes % BROWSER_ECHOS].tabs = bits;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_ECHO;
    f.echo = &echo;
    say(b, &f);
}

static void take_state(struct browser *b, const Pb__TabState *state)
{
    struct browser_tab *t = &b->tabs[state->tab - 1];
    if (state->session != t->session) {
        t->lead[0] = (struct browser_lead){0};
        t->lead[1] = (struct browser_lead){0};
    }
    t->session = state->session;
    t->open = state->session != 0;
    t->seated = t->open;
    for (uint32_t level = 0; level < 2; level++) {
        if (t->unsaid[level] != 0) {
            say_yielded(b, state->tab - 1, level);
        }
    }
}

static void take_offer(struct browser *b, const Pb__Offer *offer)
{
    Pb__TabReady ready = PB__TAB_READY__INIT;
    ready.tab = offer->tab;
    ready.level = offer->level;
    ready.offer = offer->offer;
    ready.accept = b->accepts_all || sim_chance(&b->random, 750);
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_READY;
    f.ready = &ready;
    say(b, &f);
}

static void take_grant(struct browser *b, const Pb__Grant *g)
{
    struct browser_tab *t = &b->tabs[g->tab - 1];
    struct browser_lead *l = &t->lead[g->level - 1];
    if (t->gave[g->level - 1] == g->epoch || t->gave[0] != 0) {
        return; /* the relay sent this grant before it received the yield */
    }
    const uint64_t rest_ms = l->epoch == g->epoch ? l->until_ms : 0;
    const uint64_t from_ms = counted_from(b, g->tab - 1, g->echoes);
    b->grants++;
    *l = (struct browser_lead){.epoch = g->epoch,
                               .granted = true,
                               .until_ms =
                                   max_u64(rest_ms, from_ms + g->right_ms)};
}

static void take_revoke(struct browser *b, const Pb__Revoke *revoke)
{
    struct browser_tab *t = &b->tabs[revoke->tab - 1];
    struct browser_lead *l = &t->lead[revoke->level - 1];
    if (l->epoch != revoke->epoch) {
        return;
    }
    if (revoke->deadline_ms == 0) {
        *l = (struct browser_lead){0};
    } else {
        /* The right now ends at this deadline at the latest, and later pings
         * don't prolong it. */
        l->granted = false;
        l->until_ms = min_u64(l->until_ms, b->now_ms + revoke->deadline_ms);
        l->stop_ms = b->now_ms + sim_below(&b->random, revoke->deadline_ms);
    }
}

static bool hears(const struct browser *b, uint32_t tab)
{
    ASSERT(tab >= 1 && tab <= BROWSER_TABS);
    const struct browser_tab *t = &b->tabs[tab - 1];
    return t->open && t->heard && !t->frozen;
}

bool browser_is_unheard(const struct browser *b, const Pb__RelayFrame *f)
{
    return f->body_case == PB__RELAY_FRAME__BODY_STATE &&
           f->status == PB__STATUS__EXPIRED &&
           (tabs_unheard(b) >> (f->state->tab - 1) & 1) != 0;
}

void browser_take(struct browser *b, const Pb__RelayFrame *f)
{
    if (f->re >= ID_OPEN && f->re < BROWSER_IDS) {
        b->tabs[f->re - ID_OPEN].heard = true;
    } else if (f->re >= ID_GIVE && f->re < ID_OPEN) {
        b->tabs[(f->re - ID_GIVE) / 2].gave[f->re % 2] = 0;
    }
    const Pb__RelayFrame__BodyCase body = f->body_case;
    if (body == PB__RELAY_FRAME__BODY_PING) {
        take_ping(b, f->ping);
    } else if (body == PB__RELAY_FRAME__BODY_STATE && hears(b, f->state->tab)) {
        take_state(b, f->state);
    } else if (body == PB__RELAY_FRAME__BODY_OFFER && hears(b, f->offer->tab)) {
        take_offer(b, f->offer);
    } else if (body == PB__RELAY_FRAME__BODY_GRANT && hears(b, f->grant->tab)) {
        take_grant(b, f->grant);
    } else if (body == PB__RELAY_FRAME__BODY_REVOKE &&
               hears(b, f->revoke->tab)) {
        take_revoke(b, f->revoke);
    }
}

/* --- random actions ------------------------------------------------------- */

static void leave(struct browser *b, uint32_t i, bool frozen)
{
    Pb__TabLeave leave = PB__TAB_LEAVE__INIT;
    leave.tab = i + 1;
    leave.frozen = frozen;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_LEAVE;
    f.leave = &leave;
    say(b, &f);
    b->tabs[i] = (struct browser_tab){0};
    b->goodbyes[i] = (uint8_t)(b->goodbyes[i] + b->renews);
}

static void resign(struct browser *b, uint32_t i)
{
    struct browser_tab *t = &b->tabs[i];
    const uint32_t level = t->lead[1].epoch != 0;
    if (t->lead[level].epoch == 0 || t->frozen) {
        return;
    }
    Pb__TabResign r = PB__TAB_RESIGN__INIT;
    r.tab = i + 1;
    r.level = (Pb__Level)(level + 1);
    r.epoch = t->lead[level].epoch;
    Pb__TabFrame f = PB__TAB_FRAME__INIT;
    f.op_case = PB__TAB_FRAME__OP_RESIGN;
    f.resign = &r;
    f.id = ID_GIVE + 2 * i + level;
    give_up(t, level);
    say(b, &f);
}

/* The tab has missed frames, so it starts again with its session. */
static void wake(struct browser *b, uint32_t i)
{
    b->tabs[i] = (struct browser_tab){.session = b->tabs[i].session};
    open_tab(b, i);
}

void browser_act(struct browser *b)
{
    const uint32_t i = (uint32_t)sim_below(&b->random, BROWSER_TABS);
    struct browser_tab *t = &b->tabs[i];
    if (!t->open) {
        open_tab(b, i);
        return;
    }
    switch (sim_below(&b->random, 5)) {
    case 0:
        leave(b, i, sim_chance(&b->random, 500));
        break;
    case 1:
        t->frozen = true; /* without a TabLeave */
        break;
    case 2:
        resign(b, i);
        break;
    default:
        if (t->frozen) {
            wake(b, i);
        }
        break;
    }
}

void browser_calm(struct browser *b, uint32_t tabs_n)
{
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        const bool wanted = i < tabs_n || browser_is_contender(b, i);
        if (b->tabs[i].frozen || (!b->tabs[i].open && wanted)) {
            wake(b, i);
        }
    }
}

void browser_leave(struct browser *b)
{
    for (uint32_t i = 0; i < BROWSER_TABS; i++) {
        if (b->tabs[i].open) {
            leave(b, i, false);
        }
    }
}
