#include "client/watches/group_set.h"

#include <string.h>
/* libbaton links no library for this one function. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "client/client.h"
#include "client/names/names.h"
#include "client/system.h"
#include "client/watches/watch_events.h"
#include "util/growing.h"

/* The events of so many states pass quickly, so answers and grants don't wait
 * long behind them. */
#define BATCH_MAX    512u
#define SHORTS_MAX   32u   /* short watches at once */
#define BUSY_MS      5u    /* while the program has many events to fetch */
#define REFUSED_MS   1000u /* before the next try */
#define MEMBER_OF(n) LIST_OWNER(n, struct member, node)

struct member {
    struct list_node node;
    uint64_t number;    /* 0: the node is yet to drop it */
    uint64_t loaded_at; /* revision of its state, if `loaded` */
    bool loaded;
    char name[];
};

/* Gets one group's state from an older node. */
struct short_watch {
    uint64_t id; /* 0: free */
    uint64_t number;
    bool begun;
    char group[NAME_BYTES_MAX + 1];
};

enum set_phase {
    SET_OPENS, /* the node hasn't answered the watch yet */
    SET_KEEPS,
    SET_CHANGES,
    SET_FILTERS, /* the node is older */
};

struct group_set {
    struct map members; /* by the hash of the name */
    uint64_t seed;
    struct list changed;
    struct list asked;
    struct list loaded;
    struct list to_keep;
    enum set_phase phase;
    bool resumes;
    bool sent;        /* a change awaits its answer */
    bool cramped;     /* the node has refused a group */
    uint64_t wait_ms; /* nothing is sent before; 0: no wait */
    struct short_watch shorts[SHORTS_MAX];
};

/* --- members -------------------------------------------------------------- */

struct group_set *group_set_open(uint64_t seed)
{
    struct group_set *set = client_alloc(sizeof *set);
    set->seed = seed;
    list_init(&set->changed);
    list_init(&set->asked);
    list_init(&set->loaded);
    list_init(&set->to_keep);
    return set;
}

void group_set_close(struct group_set *set)
{
    if (set == NULL) {
        return;
    }
    for (uint32_t i = 0; i < set->members.size; i++) {
        free(set->members.entries[i].value);
    }
    map_fini(&set->members);
    free(set);
}

static uint64_t key_of(const struct group_set *set, const char *name)
{
    return XXH3_64bits_withSeed(name, strlen(name), set->seed);
}

static struct member *find(const struct group_set *set, const char *name)
{
    const uint64_t key = key_of(set, name);
    struct member *m = map_get(&set->members, key);
    while (m != NULL && strcmp(m->name, name) != 0) {
        m = map_next(&set->members, key, m);
    }
    return m;
}

static struct member *first_of(struct list *l)
{
    return list_first(l) == NULL ? NULL : MEMBER_OF(list_first(l));
}

static void move_to(struct list *l, struct member *m)
{
    list_remove(&m->node);
    list_append(l, &m->node);
}

static void unload(struct group_set *set, struct member *m)
{
    m->loaded = false;
    move_to(&set->changed, m);
}

/* The caller frees it. */
static void take_out(struct group_set *set, struct member *m)
{
    const bool known = map_take(&set->members, key_of(set, m->name), m);
    ASSERT(known);
    list_remove(&m->node);
}

bool group_set_put(struct group_set *set, const char *group, uint64_t number)
{
    const bool first = list_first(&set->changed) == NULL;
    struct member *m = find(set, group);
    if (m == NULL) {
        const size_t n = strlen(group) + 1;
        m = client_alloc(sizeof *m + n);
        memcpy(m->name, group, n);
        map_put(&set->members, key_of(set, group), m);
    }
    m->number = number;
    unload(set, m);
    return first;
}

bool group_set_wants(const struct group_set *set, const Pb__Event *e,
                     uint64_t revision)
{
    char form[NAME_BYTES_MAX + 1];
    if (e->group[0] == '\0') {
        return true;
    }
    const struct member *m = find(set, e->group);
    if (m == NULL) {
        names_form(e->group, form);
        m = find(set, form);
    }
    /* The stream may lag behind a short watch. */
    return m != NULL &&
           (m->loaded ? revision > m->loaded_at : set->phase != SET_FILTERS);
}

bool group_set_loads(struct group_set *set)
{
    return list_first(&set->asked) != NULL;
}

/* --- states --------------------------------------------------------------- */

static struct event_node *mark_event(const struct watcher *w,
                                     enum baton_event_type type,
                                     const Pb__GroupMark *mark,
                                     uint64_t revision)
{
    struct event_node *n =
        watch_event_make(type, (struct watch_place){w->tag, revision});
    event_set_scope(n, w->namespace_name, mark->group, NULL);
    event_set_raw(n, RAW_MARK, &mark->base);
    return n;
}

static Pb__GroupMark mark_of(char *group, uint64_t number)
{
    Pb__GroupMark mark = PB__GROUP_MARK__INIT;
    mark.group = group;
    mark.number = number;
    return mark;
}

static void take_loaded(struct baton *b, const struct watcher *w,
                        const Pb__GroupMark *mark, uint64_t revision)
{
    struct member *m = find(w->set, mark->group);
    if (m != NULL && m->number == mark->number) {
        m->loaded = true;
        m->loaded_at = revision;
        move_to(&w->set->loaded, m);
        event_push(b, mark_event(w, BATON_WATCH_SYNCED, mark, revision));
    }
}

void group_set_rows(struct baton *b, struct watcher *w,
                    const Pb__WatchPart *part)
{
    if (w->set->phase == SET_FILTERS) {
        return;
    }
    for (size_t i = 0; i < part->n_begun; i++) {
        event_push(b, mark_event(w, BATON_WATCH_RESET, part->begun[i], 0));
    }
    watch_rows_push(b, w->tag, part);
    for (size_t i = 0; i < part->n_loaded; i++) {
        take_loaded(b, w, part->loaded[i], part->revision);
    }
    if (part->n_begun > 0 || part->n_loaded > 0) {
        watch_told(&w->state, part->revision);
    }
}

/* The group waits for another try. */
static void take_refusal(struct baton *b, const struct watcher *w, char *group,
                         const Pb__ClientMessage *m, uint64_t now_ms)
{
    struct member *member = find(w->set, group);
    w->set->wait_ms = now_ms + REFUSED_MS;
    w->set->cramped = true;
    if (member == NULL || member->number == 0) {
        return;
    }
    unload(w->set, member);
    const Pb__GroupMark mark = mark_of(group, member->number);
    struct event_node *n = mark_event(w, BATON_WATCH_RESET, &mark, 0);
    n->event.status = m->status != PB__STATUS__OK ? (enum baton_status)m->status
                                                  : BATON_LIMIT;
    event_set_message(n, m->message);
    event_push(b, n);
}

/* The set can't go on without the request, so a full queue ends the link. */
static void ask(struct baton *b, const struct watcher *w, Pb__Watch *op,
                uint64_t id)
{
    op->namespace_ = (char *)(uintptr_t)w->namespace_name;
    Pb__ClientRequest request = request_of(&op->base);
    if (!links_request(b, w->endpoint, &request, id) &&
        b->links[w->endpoint].up) {
        links_drop(b, w->endpoint, "it doesn't read", client_now_ms());
    }
}

/* --- an older node -------------------------------------------------------- */

static void open_short(struct baton *b, struct watcher *w,
                       struct short_watch *s, struct member *m)
{
    *s = (struct short_watch){.id = b->next_stream_id++, .number = m->number};
    memcpy(s->group, m->name, strlen(m->name) + 1);
    move_to(&w->set->asked, m);
    map_put(&b->streams, s->id, w);
    Pb__Watch op = PB__WATCH__INIT;
    op.group = s->group;
    /* An older state would lack events that the stream has passed. */
    op.seen = w->seen;
    ask(b, w, &op, s->id);
}

static void close_short(struct baton *b, struct watcher *w,
                        struct short_watch *s)
{
    Pb__Unwatch op = PB__UNWATCH__INIT;
    op.id = s->id;
    Pb__ClientRequest request = request_of(&op.base);
    (void)links_request(b, w->endpoint, &request, b->next_stream_id++);
    const bool known = map_take(&b->streams, s->id, w);
    ASSERT(known);
    s->id = 0;
}

static void open_shorts(struct baton *b, struct watcher *w)
{
    struct group_set *set = w->set;
    struct short_watch *s = set->shorts;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&set->changed);
         n != NULL && w->state.synced; n = next) {
        struct member *m = MEMBER_OF(n);
        next = list_after(&set->changed, n);
        while (s < set->shorts + SHORTS_MAX && s->id != 0) {
            s++;
        }
        if (m->number == 0) {
            take_out(set, m);
            free(m);
        } else if (s < set->shorts + SHORTS_MAX) {
            open_short(b, w, s, m);
        } else {
            return;
        }
    }
}

static void take_short(struct baton *b, struct watcher *w,
                       struct short_watch *s, const Pb__WatchPart *part)
{
    Pb__GroupMark mark = mark_of(s->group, s->number);
    if (!s->begun || part->reset) {
        s->begun = true;
        event_push(b, mark_event(w, BATON_WATCH_RESET, &mark, 0));
    }
    watch_rows_push(b, w->tag, part);
    /* The other groups may not have reached these revisions. */
    const struct watch_place at = {w->tag, w->state.next - 1};
    for (size_t i = 0; i < part->n_batches; i++) {
        for (size_t j = 0; j < part->batches[i]->n_events; j++) {
            watch_event_push(b, at, part->batches[i]->events[j], false);
        }
    }
    if (part->synced) {
        mark.holders_since = part->revision;
        take_loaded(b, w, &mark, part->revision);
        close_short(b, w, s);
    }
}

/* --- the stream ----------------------------------------------------------- */

void group_set_begin(struct group_set *set, bool resumes)
{
    struct member *m = NULL;
    while ((m = first_of(&set->loaded)) != NULL) {
        move_to(&set->to_keep, m);
    }
    while ((m = first_of(&set->asked)) != NULL ||
           (!resumes && (m = first_of(&set->to_keep)) != NULL)) {
        unload(set, m);
    }
    set->phase = SET_OPENS;
    set->resumes = resumes;
    set->sent = false;
    set->cramped = false;
    set->wait_ms = 0;
}

void group_set_end(struct baton *b, struct watcher *w)
{
    for (size_t i = 0; i < SHORTS_MAX; i++) {
        if (w->set->shorts[i].id != 0) {
            close_short(b, w, &w->set->shorts[i]);
        }
    }
}

void group_set_heard(struct group_set *set)
{
    set->phase = set->phase == SET_OPENS ? SET_FILTERS : set->phase;
}

void group_set_answer(struct baton *b, struct watcher *w,
                      const Pb__ClientMessage *m, uint64_t now_ms)
{
    struct group_set *set = w->set;
    if (m->id == w->id) {
        if (set->phase == SET_OPENS) {
            set->phase = set->resumes ? SET_KEEPS : SET_CHANGES;
        }
        set->sent = false;
        for (size_t i = 0; i < m->watch->n_refused; i++) {
            take_refusal(b, w, m->watch->refused[i], m, now_ms);
        }
        return;
    }
    struct short_watch *s = set->shorts;
    while (s->id != m->id) {
        s++;
        ASSERT(s < set->shorts + SHORTS_MAX);
    }
    if (m->status != PB__STATUS__OK) {
        take_refusal(b, w, s->group, m, now_ms);
        close_short(b, w, s);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_WATCH &&
               !m->watch->alone) {
        take_short(b, w, s, m->watch);
    }
}

static void send_change(struct baton *b, struct watcher *w,
                        Pb__SetChange *change)
{
    Pb__Watch op = PB__WATCH__INIT;
    op.change = change;
    ask(b, w, &op, w->id);
    w->set->sent = true;
}

static void send_keeps(struct baton *b, struct watcher *w)
{
    struct group_set *set = w->set;
    char *names[BATCH_MAX];
    Pb__SetChange change = PB__SET_CHANGE__INIT;
    change.keep = names;
    for (struct member *m;
         change.n_keep < BATCH_MAX && (m = first_of(&set->to_keep)) != NULL;) {
        names[change.n_keep++] = m->name;
        move_to(&set->loaded, m);
    }
    change.more = list_first(&set->to_keep) != NULL;
    set->phase = change.more ? SET_KEEPS : SET_CHANGES;
    send_change(b, w, &change);
}

static void send_changed(struct baton *b, struct watcher *w)
{
    struct group_set *set = w->set;
    struct {
        Pb__GroupMark marks[BATCH_MAX];
        Pb__GroupMark *add[BATCH_MAX];
        char *drop[BATCH_MAX];
    } *room = malloc(sizeof *room);
    ASSERT(room != NULL);
    Pb__SetChange change = PB__SET_CHANGE__INIT;
    change.add = room->add;
    change.drop = room->drop;
    for (struct member *m; change.n_add + change.n_drop < BATCH_MAX &&
                           (m = first_of(&set->changed)) != NULL;) {
        if (m->number == 0) {
            room->drop[change.n_drop++] = m->name;
            take_out(set, m);
            continue;
        }
        room->marks[change.n_add] = mark_of(m->name, m->number);
        room->add[change.n_add] = &room->marks[change.n_add];
        change.n_add++;
        move_to(&set->asked, m);
    }
    send_change(b, w, &change);
    for (size_t i = 0; i < change.n_drop; i++) {
        free(LIST_OWNER(room->drop[i], struct member, name));
    }
    free(room);
}

bool group_set_step(struct baton *b, struct watcher *w, uint64_t now_ms)
{
    struct group_set *set = w->set;
    if (set->phase == SET_KEEPS && !set->sent) {
        send_keeps(b, w);
    }
    if (now_ms < set->wait_ms) {
        return true;
    }
    const bool cramped = set->cramped;
    set->wait_ms = 0;
    set->cramped = false;
    if (cramped || set->sent || list_first(&set->changed) == NULL) {
        set->wait_ms = cramped ? now_ms : 0;
    } else if (b->events.n >= EVENTS_AHEAD) {
        set->wait_ms = now_ms + BUSY_MS;
    } else if (set->phase == SET_FILTERS) {
        open_shorts(b, w);
    } else if (set->phase == SET_CHANGES && !group_set_loads(set)) {
        send_changed(b, w);
    }
    return !cramped;
}

uint64_t group_set_next_ms(const struct group_set *set)
{
    return set->wait_ms != 0 ? set->wait_ms : UINT64_MAX;
}
