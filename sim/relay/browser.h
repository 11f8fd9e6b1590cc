/* browser.h - the tabs of one simulated device, as far as leading goes: they
 * open, echo, take offers and grants, yield, freeze and leave, as
 * docs/reference/relay-protocol.md says. The simulator's pages and the hub's
 * unit tests share it; each brings its own network and clock.
 *
 * A tab's right to lead starts with the echo that the relay names. The tab
 * stops when the right ends, when the relay revokes it, or when it gives up the
 * baton. A frozen tab hears nothing, so its right only runs out. */
#ifndef SIM_RELAY_BROWSER_H
#define SIM_RELAY_BROWSER_H

#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "sim/world/random.h"

#define BROWSER_TABS  3u
#define BROWSER_ECHOS 64u
#define BROWSER_NAME  40u
#define BROWSER_ROLE  "sync"
/* The ids of its requests are below this; the owner has the others. */
#define BROWSER_IDS 1000u

struct browser_lead {
    uint64_t epoch; /* 0: none, or it ended */
    uint64_t until_ms;
    bool granted; /* granted under the current TabOpen, so pings prolong it */
    uint64_t stop_ms; /* deadline for the requested yield; 0: none */
};

struct browser_tab {
    /* epochs that the tab gave up; valid again only after a refusal */
    uint64_t gave[2];
    /* epochs that it gave up without a connection; sent after the next hello */
    uint64_t unsaid[2];
    bool open;
    /* Got the answer to its TabOpen. Earlier frames with this number are for a
     * previous tab. */
    bool heard;
    bool frozen;
    bool seated; /* the relay has named its session since the last TabOpen */
    uint64_t session;
    uint64_t since_ms;           /* time of its TabOpen */
    struct browser_lead lead[2]; /* of its device, and of its group */
};

struct browser {
    /* The owner sets these. */
    char device[BROWSER_NAME];
    uint32_t life;        /* part of the tabs' names and secrets */
    int32_t priority;     /* in each TabOpen; 0: none */
    uint32_t failover_ms; /* likewise */
    uint64_t now_ms;      /* before each call */
    bool renews;          /* a tab's secret changes with each goodbye */
    bool contends;        /* its last tab is a contender for BROWSER_ROLE */
    bool accepts_all;     /* otherwise it declines some offers */
    struct sim_random random;
    void (*say)(void *arg, const Pb__TabFrame *frame);
    void *arg;

    bool connected;
    struct browser_tab tabs[BROWSER_TABS]; /* a tab's number is its place + 1 */
    /* Part of each tab's secret. */
    uint8_t goodbyes[BROWSER_TABS];
    uint32_t renamed[BROWSER_TABS]; /* how often, because a name was in use */
    uint32_t echoes;
    uint32_t counted;        /* of them, by the relay's last ping */
    uint64_t right_until_ms; /* by the last ping; 0: it gave no right */
    /* in a row, that came after that time or lacked an old echo */
    uint32_t late_pings;
    struct {
        uint64_t sent_ms;
        uint32_t tabs; /* as bits */
    } echo[BROWSER_ECHOS];
    uint64_t grants;
};

/* Begins a connection: adds the device and its tabs to `hello`, and says it. */
void browser_greet(struct browser *b, Pb__TabHello hello);
void browser_hang_up(struct browser *b);
void browser_take(struct browser *b, const Pb__RelayFrame *f);
/* True if the frame ends a tab for silence, although the tab has answered. */
bool browser_is_unheard(const struct browser *b, const Pb__RelayFrame *f);
/* Returns the age of the oldest echo that no ping has counted; 0: none. */
uint64_t browser_lag_ms(const struct browser *b);
/* Yields what is due. Returns the time of the next call. */
uint64_t browser_step(struct browser *b);
/* Does one random thing that a user or a browser does to a tab. */
void browser_act(struct browser *b);
/* Opens and wakes the first tabs_n tabs and the contender, and wakes the
 * others. */
void browser_calm(struct browser *b, uint32_t tabs_n);
/* Closes all tabs. */
void browser_leave(struct browser *b);

static inline bool browser_is_contender(const struct browser *b, uint32_t i)
{
    return b->contends && i == BROWSER_TABS - 1;
}

static inline bool browser_has_right(const struct browser_lead *l,
                                     uint64_t now_ms)
{
    return l->epoch != 0 && now_ms < l->until_ms;
}

#endif
