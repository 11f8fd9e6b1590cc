#include "tests/bench/readers.h"

#include <pthread.h>
#include <stdlib.h>

#include "tests/bench/probe.h"

#define CLIENTS_MAX      64u
#define AUDIENCE_CLIENTS 10u
#define AUDIENCE_WATCHES 10u
#define LIST_PAUSE_MS    110 /* sooner, the node would answer BUSY */
#define FIRST_GROUP      "user-0"

struct reader_of_pages {
    struct wire *stream; /* NULL: it has all answers */
    char *name;
    uint64_t position; /* the next request's cursor or revision */
    uint64_t left_n;
    void (*ask)(struct reader_of_pages *);
    /* Returns false after the last answer. */
    bool (*take)(struct reader_of_pages *, const Pb__ClientMessage *);
};

/* Messages hold char *, but encoding only reads them. */
static char *text_of(const char *text)
{
    return (char *)(uintptr_t)text;
}

static void ask(struct reader_of_pages *r, Pb__ClientRequest *request)
{
    wire_ask(r->stream, request);
    wire_flush(r->stream);
}

static void begin(struct reader_of_pages *r, uint16_t port)
{
    r->stream = wire_open(port);
    r->ask(r);
}

/* The clients take one answer each in turn. */
static void finish(struct reader_of_pages *all, uint32_t n)
{
    for (uint32_t open_n = n, i = 0; open_n > 0; i = (i + 1) % n) {
        struct reader_of_pages *r = &all[i];
        if (r->stream != NULL && !r->take(r, wire_next(r->stream))) {
            wire_close(r->stream);
            r->stream = NULL;
            open_n--;
        }
    }
}

static void run(uint16_t port, struct reader_of_pages each, uint32_t n)
{
    struct reader_of_pages all[CLIENTS_MAX];
    ASSERT(n <= CLIENTS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        all[i] = each;
        begin(&all[i], port);
    }
    finish(all, n);
}

static void ask_explanations(struct reader_of_pages *r)
{
    Pb__Path path = PB__PATH__INIT;
    Pb__GetExplain get = PB__GET_EXPLAIN__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    path.namespace_ = r->name;
    path.group = text_of(FIRST_GROUP);
    get.scope = &path;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_EXPLAIN;
    request.get_explain = &get;
    for (uint64_t i = 0; i < r->left_n; i++) {
        wire_ask(r->stream, &request);
    }
}

static bool take_explanation(struct reader_of_pages *r,
                             const Pb__ClientMessage *m)
{
    ASSERT(m->explain->n_candidates > 0);
    return --r->left_n > 0;
}

void readers_explain(uint16_t port, const char *name, uint32_t n)
{
    run(port,
        (struct reader_of_pages){.name = text_of(name),
                                 .left_n = n,
                                 .ask = ask_explanations,
                                 .take = take_explanation},
        1);
}

void readers_identities(uint16_t port, uint32_t n)
{
    struct wire *stream = wire_open(port);
    Pb__GetAccess get = PB__GET_ACCESS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.all = true;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_ACCESS;
    request.get_access = &get;
    for (uint32_t i = 0; i < n; i++) {
        wire_ask(stream, &request);
        const Pb__ClientMessage *m = wire_next(stream);
        ASSERT(m->access->strangers > 0);
        probe_pause(LIST_PAUSE_MS);
    }
    wire_close(stream);
}

static void ask_sessions(struct reader_of_pages *r)
{
    Pb__GetSessions get = PB__GET_SESSIONS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.namespace_ = r->name;
    get.cursor = r->position;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SESSIONS;
    request.get_sessions = &get;
    ask(r, &request);
}

static bool turn_page(struct reader_of_pages *r, uint64_t next)
{
    r->position = next;
    if (next != 0) {
        r->ask(r);
    }
    return next != 0;
}

static bool take_sessions(struct reader_of_pages *r, const Pb__ClientMessage *m)
{
    return turn_page(r, m->sessions->next);
}

void readers_list(uint16_t port, const char *name, uint32_t clients_n)
{
    run(port,
        (struct reader_of_pages){
            .name = text_of(name), .ask = ask_sessions, .take = take_sessions},
        clients_n);
}

static void ask_events(struct reader_of_pages *r)
{
    Pb__GetEvents get = PB__GET_EVENTS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.namespace_ = r->name;
    get.group = text_of(FIRST_GROUP);
    get.from = r->position;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_EVENTS;
    request.get_events = &get;
    ask(r, &request);
}

static bool take_events(struct reader_of_pages *r, const Pb__ClientMessage *m)
{
    return turn_page(r, m->events->next);
}

static void watch(struct reader_of_pages *r, const char *group)
{
    Pb__Watch watch = PB__WATCH__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    watch.namespace_ = r->name;
    watch.group = text_of(group);
    watch.from = r->position;
    request.op_case = PB__CLIENT_REQUEST__OP_WATCH;
    request.watch = &watch;
    ask(r, &request);
}

static void watch_group(struct reader_of_pages *r)
{
    watch(r, FIRST_GROUP);
}

static bool take_until_event(struct reader_of_pages *r,
                             const Pb__ClientMessage *m)
{
    (void)r;
    ASSERT(!m->watch->reset);
    return m->watch->n_batches == 0 || m->watch->batches[0]->n_events == 0;
}

void readers_search(uint16_t port, const char *name, uint32_t clients_n,
                    uint64_t from)
{
    struct reader_of_pages all[CLIENTS_MAX];
    ASSERT(clients_n <= CLIENTS_MAX);
    for (uint32_t i = 0; i < clients_n; i++) {
        const bool pages = i < clients_n / 2;
        all[i] = (struct reader_of_pages){
            .name = text_of(name),
            .position = from,
            .ask = pages ? ask_events : watch_group,
            .take = pages ? take_events : take_until_event};
        begin(&all[i], port);
    }
    finish(all, clients_n / 2);
    finish(all + clients_n / 2, clients_n - clients_n / 2);
}

static void watch_namespace(struct reader_of_pages *r)
{
    watch(r, "");
}

static bool take_state(struct reader_of_pages *r, const Pb__ClientMessage *m)
{
    (void)r;
    return !m->watch->synced;
}

void readers_sync(uint16_t port, const char *name, uint32_t clients_n)
{
    run(port,
        (struct reader_of_pages){
            .name = text_of(name), .ask = watch_namespace, .take = take_state},
        clients_n);
}

struct audience {
    pthread_t thread;
    struct reader_of_pages clients[AUDIENCE_CLIENTS];
};

static void watch_often(struct reader_of_pages *r)
{
    for (uint32_t i = 0; i < AUDIENCE_WATCHES; i++) {
        watch_namespace(r);
        while (!wire_next(r->stream)->watch->synced) {
        }
    }
}

static bool take_closes(struct reader_of_pages *r, const Pb__ClientMessage *m)
{
    ASSERT(!m->watch->reset);
    for (size_t i = 0; i < m->watch->n_batches; i++) {
        const Pb__EventBatch *batch = m->watch->batches[i];
        for (size_t at = 0; at < batch->n_events; at++) {
            r->left_n -=
                batch->events[at]->kind == PB__EVENT_KIND__SESSION_CLOSED;
        }
    }
    return r->left_n > 0;
}

static void *attend(void *audience)
{
    finish(((struct audience *)audience)->clients, AUDIENCE_CLIENTS);
    return NULL;
}

struct audience *audience_start(uint16_t port, const char *name,
                                uint64_t closes_n)
{
    struct audience *a = load_alloc(1, sizeof *a);
    for (uint32_t i = 0; i < AUDIENCE_CLIENTS; i++) {
        a->clients[i] =
            (struct reader_of_pages){.name = text_of(name),
                                     .left_n = closes_n * AUDIENCE_WATCHES,
                                     .ask = watch_often,
                                     .take = take_closes};
        begin(&a->clients[i], port);
    }
    if (pthread_create(&a->thread, NULL, attend, a) != 0) {
        load_fail("the audience", "no thread");
    }
    return a;
}

void audience_end(struct audience *a)
{
    (void)pthread_join(a->thread, NULL);
    free(a);
}
