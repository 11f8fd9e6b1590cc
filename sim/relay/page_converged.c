/* Checks what the pages have once the load has ended. */
#include <stdarg.h>
#include <stdio.h>

#include "sim/recovery/disaster.h"
#include "sim/relay/page_notes.h"
#include "sim/relay/server.h"

/* The first thing that is missing. */
struct lack {
    const char *rule; /* NULL: nothing */
    char text[300];
};

__attribute__((format(printf, 3, 4))) static void
lacks(struct lack *l, const char *rule, const char *format, ...)
{
    va_list args;
    if (l->rule == NULL) {
        l->rule = rule;
        va_start(args, format);
        (void)vsnprintf(l->text, sizeof l->text, format, args);
        va_end(args);
    }
}

static void check_waiting(const struct sim_page *p, struct lack *l)
{
    const uint32_t page = p->process.number;
    if (!p->online || page_seated_tab(p) == 0) {
        lacks(l, "P6", "p%u has no %s", page,
              p->online ? "session" : "connection");
    } else if (min_u64(p->state.map.revision, p->mail.revision) <
               disaster_floor(p->process.world, UINT64_MAX)) {
        lacks(l, "P6",
              "p%u still has its map or cursor from before the recovery", page);
    } else if (p->mail.waiting_n > 0) {
        lacks(l, "P6", "message %u of p%u still waits", p->mail.waiting[0].note,
              page);
    }
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        if (p->state.writes[key].note != 0) {
            lacks(l, "P6", "write %u of p%u still waits",
                  p->state.writes[key].note, page);
        }
    }
}

/* The page's device or user has a leader, or its role a holder that it shows.
 */
static void check_leader(const struct page_oracle *o, const struct sim_page *p,
                         enum right_scope scope, struct lack *l)
{
    struct right_seen all[RIGHTS_MAX];
    const uint32_t n = page_oracle_all_rights(o, all);
    for (uint32_t i = 0; i < n; i++) {
        const struct right_seen *r = &all[i];
        if (r->scope != scope ||
            r->epoch < disaster_floor(o->world, UINT64_MAX) ||
            (scope == RIGHT_OF_DEVICE ? r->host != p->author.host
                                      : r->user != p->user)) {
            continue;
        }
        if (scope == RIGHT_OF_ROLE &&
            (p->view.role_epoch != r->epoch ||
             SIM_HOST_OF_PAGE(p->view.role_page) != r->host)) {
            lacks(l, "P6",
                  "p%u doesn't show that %s holds the role under epoch %llu",
                  p->process.number, page_oracle_host(r->host).text,
                  (unsigned long long)r->epoch);
        }
        return;
    }
    lacks(l, "P6", "no tab may lead the %s of p%u", right_scope_name(scope),
          p->process.number);
}

static void check_written(const struct page_oracle *o, const struct sim_page *p,
                          struct lack *l)
{
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        const uint32_t due = o->users[p->user].written[key];
        if (due != 0 &&
            p->state.map.keys[key].revision < o->notes[due].revision &&
            !disaster_separates(o->world, o->notes[due].revision,
                                p->state.map.revision)) {
            lacks(l, "P2", "p%u lacks the acknowledged write %u to k%u",
                  p->process.number, due, key);
        }
    }
}

/* Activities travel between relays, not through the cluster (promise 65). */
static bool relays_may_be_apart(const struct sim_page *p,
                                const struct sim_page *other)
{
    return p->process.world->faults_last &&
           p->stream->hosts[1] != other->stream->hosts[1];
}

/* A device whose last page froze stays in views for an hour. */
static void check_pair(const struct sim_page *p, const struct sim_page *other,
                       struct lack *l)
{
    const uint32_t page = p->process.number;
    const uint32_t device = other->process.number;
    const struct page_device *seen = &p->view.devices[device];
    const bool present = seen->presence == PB__PRESENCE__PRESENCE_ACTIVE ||
                         seen->presence == PB__PRESENCE__PRESENCE_AWAY;
    if (present != (other->user == p->user)) {
        lacks(l, "P6", "p%u of %s shows p%u of %s with presence %d", page,
              relay_user_name(p->user).word, device,
              relay_user_name(other->user).word, (int)seen->presence);
    }
    if (other->user != p->user) {
        return;
    }
    if (other->view.activity != 0 && seen->activity != other->view.activity &&
        !relays_may_be_apart(p, other)) {
        lacks(l, "P6", "p%u shows activity %u of p%u, not %u", page,
              seen->activity, device, other->view.activity);
    }
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        const uint32_t mine = p->state.map.keys[key].note;
        const uint32_t theirs = other->state.map.keys[key].note;
        if (mine != theirs) {
            lacks(l, "P6", "p%u has write %u in k%u, but p%u has %u", page,
                  mine, key, device, theirs);
        }
    }
}

/* A page must get the messages that were sent after it had a cursor, unless it
 * got a gap later. */
static void check_messages(const struct page_oracle *o,
                           const struct sim_page *p, struct lack *l)
{
    const uint32_t page = p->process.number;
    const uint64_t from_us = max_u64(max_u64(p->mail.since_us, p->mail.gap_us),
                                     o->users[p->user].forgotten_us);
    for (uint32_t at = o->notes_n - 1; at > 0 && o->notes[at].made_us > from_us;
         at--) {
        const struct page_note *n = &o->notes[at];
        if (n->kind == NOTE_MESSAGE && n->acknowledged &&
            n->by.user == p->user && page_note_is_for(o, n, p) &&
            n->by.host != p->author.host && n->heard_by[page] != p->author.id &&
            !disaster_separates(o->world, n->revision, p->mail.revision)) {
            lacks(l, "P3",
                  "p%u has neither message %u nor a gap; %s sent it at %.3f s, "
                  "and got OK",
                  page, at, page_oracle_host(n->by.host).text,
                  (double)n->made_us / SIM_S);
        }
    }
}

static bool judge(struct sim_world *w, const struct lack *l, bool last)
{
    if (l->rule != NULL && last) {
        sim_world_fail(w, SIM_NOT_LIVE, l->rule, "a path works, but %s",
                       l->text);
    }
    return l->rule == NULL;
}

bool page_oracle_delivered(struct page_oracle *o, bool last)
{
    struct sim_world *w = o->world;
    struct lack l = {NULL, ""};
    for (uint32_t i = 0; i < w->options.pages_n; i++) {
        check_waiting(page_at(w, i), &l);
    }
    for (uint32_t i = 0; i < w->options.servers_n; i++) {
        if (server_at(w, i)->note != 0) {
            lacks(&l, "P6", "note %u of s%u still waits", server_at(w, i)->note,
                  i);
        }
    }
    for (uint32_t i = 0; i < w->options.pages_n; i++) {
        check_messages(o, page_at(w, i), &l);
        check_written(o, page_at(w, i), &l);
    }
    return judge(w, &l, last);
}

bool page_oracle_converged(struct page_oracle *o, bool last)
{
    struct sim_world *w = o->world;
    struct lack l = {NULL, ""};
    if (!page_oracle_delivered(o, last)) {
        return false;
    }
    for (uint32_t i = 0; i < w->options.pages_n; i++) {
        const struct sim_page *p = page_at(w, i);
        check_leader(o, p, RIGHT_OF_DEVICE, &l);
        check_leader(o, p, RIGHT_OF_GROUP, &l);
        if (p->browser.contends) {
            check_leader(o, p, RIGHT_OF_ROLE, &l);
        }
        for (uint32_t j = 0; j < w->options.pages_n; j++) {
            check_pair(p, page_at(w, j), &l);
        }
    }
    w->coverage.pages_converged += l.rule == NULL;
    return judge(w, &l, last);
}

bool page_oracle_devices_led(struct page_oracle *o, bool last)
{
    struct lack l = {NULL, ""};
    for (uint32_t i = 0; i < o->world->options.pages_n; i++) {
        check_leader(o, page_at(o->world, i), RIGHT_OF_DEVICE, &l);
    }
    return judge(o->world, &l, last);
}
