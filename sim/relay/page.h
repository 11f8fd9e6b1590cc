/* page.h - a simulated device with @baton/client: up to three tabs on one
 * connection to a relay. Its files follow those of web/src/.
 *
 *   page.c        the connection, the user, the load
 *   browser.c     tabs and their rights
 *   page_state.c  writes, and the copy of the map
 *   page_mail.c   kept messages, in both directions
 *   page_view.c   presence and activity
 *   page_room.c   the same in a room, as a member
 *
 * Every third page is *old*, like the library of an earlier release. It names
 * no writer, and keeps its sessions and waiting messages when its user changes.
 * The relay alone must keep the promises then. In a room, no page is old. */
#ifndef SIM_RELAY_PAGE_H
#define SIM_RELAY_PAGE_H

#include "sim/relay/browser.h"
#include "sim/relay/page_oracle.h"
#include "sim/relay/process.h"

#define PAGE_WAITING_MAX 16u

/* A write or message, until its final answer. */
struct page_request {
    uint32_t note; /* 0: none */
    uint32_t id;   /* of the frame that awaits an answer; 0: none does */
    bool repeated;
};

struct page_version {
    uint32_t note; /* 0: the key is absent */
    uint64_t revision;
};

struct page_map {
    uint64_t stream;
    uint64_t revision;
    struct page_version keys[NOTE_KEYS];
};

struct page_state {
    struct page_map map;
    struct page_map next; /* with the parts of an unfinished update */
    struct page_request writes[NOTE_KEYS];
    uint32_t due_n[NOTE_KEYS]; /* writes that follow those */
    uint32_t last_unrepeated;  /* the last acknowledged write that went once */
    uint64_t retry_ms;
};

struct page_mail {
    uint64_t stream; /* the cursor */
    uint64_t revision;
    uint64_t since_us; /* when it first had a cursor; UINT64_MAX: never */
    uint64_t gap_us;   /* when it got its last gap */
    struct page_request waiting[PAGE_WAITING_MAX]; /* oldest first */
    uint32_t waiting_n;
    uint64_t retry_ms;
    uint64_t after; /* the highest revision in an answer */
    /* the ids of the messages that the app has got, and the highest sequence of
     * each writer; no writer is as small as an id */
    struct map heard;
};

struct page_device {
    Pb__Presence presence;
    uint32_t activity; /* a note; 0: none */
};

struct page_view {
    uint64_t stream; /* the cursor */
    uint64_t revision;
    uint64_t led; /* it knows all leaders up to this epoch; 0: it has no view */
    struct page_device devices[SIM_PAGES_MAX];
    uint64_t role_epoch; /* of BROWSER_ROLE; 0: vacant */
    uint32_t role_page;  /* its holder */
    /* each device's last activity that this connection has brought */
    uint32_t newest[SIM_PAGES_MAX];
    uint32_t activity;          /* its own */
    struct page_request update; /* brings that to the relay */
};

struct sim_page {
    struct sim_process process;
    bool old;
    uint32_t user;        /* or room */
    struct author author; /* id 0: it hasn't started yet */
    struct browser browser;
    struct page_state state;
    struct page_mail mail;
    struct page_view view;

    struct sim_stream *stream; /* NULL: none */
    struct sim_stream *next; /* to another relay, after a GoAway or on trial */
    bool online;             /* it has the Welcome */
    bool probed;             /* it has asked a silent relay */
    uint32_t relay;          /* of the stream, or of the next dial */
    uint32_t failures;       /* in a row */
    uint32_t ids;
    uint64_t joined_us; /* when it asked for its memberships */
    uint64_t quiet_ms;  /* how long the relay may be silent */
    uint64_t watch_ms;  /* with a stream: when it's silent; else when to dial */
    uint64_t move_ms;   /* when to dial `next`; UINT64_MAX: never */
    uint64_t dialled_ms; /* when it last dialled */
    uint64_t rtt_ms;     /* as far as the page knows; an old page doesn't */
    uint32_t timeouts;   /* dials in a row that got no answer */
    /* The search for a faster relay (web/src/host/failover.ts). */
    uint32_t trial;     /* `next` is for relay + trial; 0: no search runs */
    uint64_t trial_ms;  /* the time in which a relay must accept */
    uint64_t search_ms; /* no search begins before this time */
    uint64_t act_ms;    /* the next step of the load */
};

extern const struct process_kind page_kind;

const struct sim_page *page_at(const struct sim_world *w, uint32_t number);
void page_login(struct sim_process *process, uint32_t user);
/* Returns the user as whom the page enters rooms. */
uint32_t page_owner(const struct sim_world *w, uint32_t page);
/* Writes the page's name in the group of that user or room. */
void page_device_name(const struct sim_world *w, uint32_t page, uint32_t user,
                      char out[NAME_BYTES_MAX + 1]);

/* --- for the page's other files ------------------------------------------- */

struct page_oracle *page_oracle_of(const struct sim_page *p);
/* Sends the frame as a request, and returns its id. */
uint32_t page_ask(struct sim_page *p, Pb__TabFrame frame);
/* Returns the number of the first tab that is awake and has its session; 0:
 * none. */
uint32_t page_seated_tab(const struct sim_page *p);
/* Takes an answer that asks for a repeat, and sets its time. False: the answer
 * is final. */
bool page_must_repeat(const struct sim_page *p, const Pb__RelayFrame *f,
                      uint64_t *out_at_ms);

/* Each part takes all frames. Its step sends what is due, and returns the time
 * of the next step. */
void page_state_write(struct sim_page *p);
void page_state_welcome(struct sim_page *p);
void page_state_take(struct sim_page *p, const Pb__RelayFrame *f);
uint64_t page_state_step(struct sim_page *p);

/* Sends a message, or now and then a burst. */
void page_mail_send(struct sim_page *p);
/* Adds the cursor to the hello, and says it. */
void page_mail_greet(struct sim_page *p, Pb__TabHello hello);
void page_mail_take(struct sim_page *p, const Pb__RelayFrame *f);
uint64_t page_mail_step(struct sim_page *p);

/* Says the hellos that precede the member's own. */
void page_room_greet(struct sim_page *p, uint32_t features);
void page_room_say(struct sim_page *p, const Pb__TabFrame *frame);
/* Returns the frame for the other parts, or NULL. Sets *out_closed to the code
 * if the page's membership has ended. */
const Pb__RelayFrame *page_room_take(struct sim_page *p,
                                     const Pb__RelayFrame *f,
                                     uint32_t *out_closed);

void page_view_act(struct sim_page *p);
void page_view_welcome(struct sim_page *p);
void page_view_take(struct sim_page *p, const Pb__RelayFrame *f);
void page_view_step(struct sim_page *p);

#endif
