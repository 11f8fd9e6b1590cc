/* page_notes.h - state shared by the files of the page oracle:
 *
 *   page_oracle.c     each thing that a page gets: P1 to P5, P7
 *   page_converged.c  the end of a run: P6, P2, P3
 */
#ifndef SIM_RELAY_PAGE_NOTES_H
#define SIM_RELAY_PAGE_NOTES_H

#include "sim/relay/page.h"
#include "sim/relay/page_oracle.h"
#include "sim/relay/relay_world.h"
#include "util/growing.h"

struct page_note {
    enum page_note_kind kind;
    struct author by;
    uint32_t key;  /* as in page_oracle_note() */
    uint32_t next; /* the author's next note of this kind; 0: none */
    uint64_t made_us;
    bool acknowledged;
    bool held;         /* see page_oracle_held() */
    uint64_t revision; /* in the first answer or copy; 0: unknown */
    /* for each page, the author that got the message there */
    uint32_t heard_by[SIM_PAGES_MAX];
};

struct user_seen {
    uint64_t forgotten; /* revision of the last Forget; 0: none */
    uint64_t forgotten_us;
    /* each key's acknowledged write with the highest revision; 0: none */
    uint32_t written[NOTE_KEYS];
    uint64_t *epochs; /* of the group's leaders, oldest first */
    uint32_t epochs_n;
};

struct page_oracle {
    struct sim_world *world;
    struct page_note *notes; /* by number; 0 isn't used */
    uint32_t notes_n;
    uint32_t notes_capacity;
    uint32_t authors_n;
    struct user_seen users[RELAY_GROUPS_MAX];
    /* each page's device in each group */
    char names[RELAY_GROUPS_MAX][SIM_PAGES_MAX][NAME_BYTES_MAX + 1];
    struct map session_users; /* the user that first had each session */
    struct map pipelines;     /* each one's highest position in the log */
};

/* False for a message to another user of the room. */
static inline bool page_note_is_for(const struct page_oracle *o,
                                    const struct page_note *n,
                                    const struct sim_page *p)
{
    return n->kind != NOTE_MESSAGE || n->key == 0 ||
           n->key - 1 == page_owner(o->world, p->process.number);
}

enum right_scope {
    RIGHT_OF_DEVICE,
    RIGHT_OF_GROUP,
    RIGHT_OF_ROLE
};

static inline const char *right_scope_name(enum right_scope scope)
{
    static const char *const names[] = {"device", "group", "role"};
    return names[scope];
}

/* A right to lead that hasn't ended. */
struct right_seen {
    uint32_t host;
    uint32_t tab; /* from 1; 0: a server */
    uint32_t user;
    enum right_scope scope;
    uint64_t epoch;
    uint64_t left_ms;
};
#define RIGHTS_MAX (SIM_PAGES_MAX * BROWSER_TABS * 2 + SIM_SERVERS_MAX)

/* Gets the rights of all pages and servers, paused ones too. Returns their
 * number. */
uint32_t page_oracle_all_rights(const struct page_oracle *o,
                                struct right_seen out[RIGHTS_MAX]);

#endif
