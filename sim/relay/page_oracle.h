/* page_oracle.h - judges what pages and servers saw, by true time: P1 to P7
 * (docs/internals/rules.md). It never reads a relay's state.
 *
 * Each write, kept message and activity is a *note*. Its data is its number,
 * and numbers rise through the run. So any receiver's copy tells who made it,
 * for which user, and when. An *author* is a server, or a page from one start
 * or login to the next. */
#ifndef SIM_RELAY_PAGE_ORACLE_H
#define SIM_RELAY_PAGE_ORACLE_H

#include "baton/v1/relay.pb-c.h"
#include "proto/codec.h"
#include "sim/world/world.h"

/* keys of each user */
#define NOTE_KEYS       3u
#define NOTE_TEXT_BYTES 16u

enum page_note_kind {
    NOTE_WRITE,
    NOTE_MESSAGE,
    NOTE_ACTIVITY,
    NOTE_KINDS
};

struct author {
    uint32_t id; /* unique in the run, from 1 */
    uint32_t host;
    uint32_t user;
    bool numbered;             /* a server that sends `writer` and `sequence` */
    uint32_t last[NOTE_KINDS]; /* its newest notes; 0: none */
};

/* A note's data: its number in decimal, which is JSON, too. */
struct note_text {
    char text[NOTE_TEXT_BYTES];
};
struct note_text note_text(uint32_t note);
/* A key's name, and back. NOTE_KEYS: another name. */
struct note_text note_key_name(uint32_t key);
uint32_t note_key_named(const char *name);

struct host_text {
    char text[16];
};
struct host_text page_oracle_host(uint32_t host);

struct sim_page;
struct page_oracle;

struct page_oracle *page_oracle_new(struct sim_world *w);
void page_oracle_free(struct page_oracle *o);

struct author page_oracle_author(struct page_oracle *o, uint32_t host,
                                 uint32_t user);
/* Returns a new note. `key` is that of a write. For a message, it is 0, or 1
 * more than the only user of its room who gets it. */
uint32_t page_oracle_note(struct page_oracle *o, struct author *by,
                          enum page_note_kind kind, uint32_t key);
/* The author got OK for the note, with this revision or 0. */
void page_oracle_acknowledged(struct page_oracle *o, uint32_t note,
                              uint64_t revision);
/* The author gave up a request for the note while the network held it. */
void page_oracle_held(struct page_oracle *o, uint32_t note);
/* The cluster has erased the user. */
void page_oracle_forgotten(struct page_oracle *o, uint32_t user,
                           uint64_t revision);

/* The cluster has given the user's group a leader. */
void page_oracle_granted(struct page_oracle *o, uint32_t user, uint64_t epoch);
/* A page has sent each of these writes once, and got their acknowledgements in
 * this order. `before` may be 0. */
void page_oracle_write_order(struct page_oracle *o, uint32_t before,
                             uint32_t note);
/* Takes each committed command of a relay, to count those in pipelines. */
void page_oracle_command(struct page_oracle *o, const Pb__Command *c);

/* P1: a right of this page or server may have begun. */
void page_oracle_rights(struct page_oracle *o, uint32_t host);
/* P5: a relay has given the page this session. */
void page_oracle_session(struct page_oracle *o, const struct sim_page *p,
                         uint64_t session);
/* P5: returns the note in data that the page got; 0 after a failure. */
uint32_t page_oracle_read(struct page_oracle *o, const struct sim_page *p,
                          struct bytes data);
/* The same for a group that the page only listens to. */
uint32_t page_oracle_read_in(struct page_oracle *o, const struct sim_page *p,
                             uint32_t user, struct bytes data);
/* P5: returns the page that a device of this group is; SIM_PAGES_MAX: a server,
 * or after a failure. */
uint32_t page_oracle_device(struct page_oracle *o, const struct sim_page *p,
                            uint32_t user, const char *device);
/* P5: the note came with this device as its sender or writer. */
void page_oracle_sender(struct page_oracle *o, uint32_t note,
                        const char *device);
/* Returns the note's `key`. */
uint32_t page_oracle_key(const struct page_oracle *o, uint32_t note);
/* P2: the page has applied an update of its map. */
void page_oracle_map(struct page_oracle *o, const struct sim_page *p);
/* P3: the page hands a kept message to its app. */
void page_oracle_message(struct page_oracle *o, const struct sim_page *p,
                         uint32_t note, const Pb__Delivery *d);
/* P4: the page shows `note` as a device's activity, after `before`. */
void page_oracle_activity(struct page_oracle *o, const struct sim_page *p,
                          uint32_t before, uint32_t note);
/* P7: the page has heard of no leader with an epoch above `after`, up to `to`,
 * and takes that for the truth. */
void page_oracle_no_leader(struct page_oracle *o, const struct sim_page *p,
                           uint64_t after, uint64_t to);

/* True if the pages have all that they must get in the end: P6, and what P2
 * and P3 promise. With `last`, the first thing missing fails the run. */
bool page_oracle_converged(struct page_oracle *o, bool last);
/* The same, for the leaders of devices alone. */
bool page_oracle_devices_led(struct page_oracle *o, bool last);
/* The same, for writes and messages alone. */
bool page_oracle_delivered(struct page_oracle *o, bool last);

#endif
