#include "cli/status/cli_collisions.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/names/slot_names.h"
#include "client/system.h"
#include "domain/placement.h"
#include "domain/room.h"

/* In one group. Each costs a read of the history. */
#define SUSPECTS_MAX 8u

/* The groups of one finding. */
struct collision_list {
    uint32_t unnamed_n; /* didn't fit */
    char names[2 * (NAME_BYTES_MAX + 2)];
};

/* A session that may be a page's. */
struct collision_suspect {
    uint64_t session;
    bool looks_like_page; /* by capabilities that the browser library reports */
};

struct collision_group {
    char name[NAME_BYTES_MAX + 1];
    bool is_job;
    uint64_t server; /* a session that seems to be a lock or elector; 0: none */
    uint32_t suspects_n;
    struct collision_suspect suspects[SUSPECTS_MAX];
};

struct collision_search {
    struct cli *c;
    uint64_t until_ms;
    bool incomplete;
    char *namespace_name;
    void *job_names; /* in that namespace; a tree of tsearch() */
    struct collision_list jobs;
    struct collision_list locks;
};

/* --- reading -------------------------------------------------------------- */

/* Returns NULL without a result. The caller frees *out_memory in any case. The
 * finding not_examined covers an old node and a lack of rights. */
static const Pb__ClientMessage *fetch(struct collision_search *s,
                                      ProtobufCMessage *op,
                                      Pb__ClientMessage__ResultCase want,
                                      void **out_memory)
{
    if (client_now_ms() >= s->until_ms) {
        s->incomplete = true;
        return NULL;
    }
    const Pb__ClientRequest request = request_of(op);
    struct ask ask = ask_of(&request);
    struct answer answer;
    const enum baton_status status = client_ask(s->c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, out_memory);
    answer_free(&answer);
    s->incomplete |= status != BATON_OK && status != BATON_UNSUPPORTED &&
                     status != BATON_NOT_ALLOWED && status != BATON_NOT_FOUND &&
                     status != BATON_COMPACTED;
    return status == BATON_OK && m != NULL && m->result_case == want ? m : NULL;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static bool is_job(const struct collision_search *s, const char *name)
{
    return tfind(name, &s->job_names, compare_names) != NULL;
}

static void add_job(struct collision_search *s, const char *name)
{
    if (!is_job(s, name)) {
        char *copy = strdup(name);
        ASSERT(copy != NULL);
        const void *added = tsearch(copy, &s->job_names, compare_names);
        ASSERT(added != NULL);
    }
}

static void read_jobs(struct collision_search *s)
{
    Pb__GetJobs op = PB__GET_JOBS__INIT;
    op.namespace_ = s->namespace_name;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m =
            fetch(s, &op.base, PB__CLIENT_MESSAGE__RESULT_JOBS, &memory);
        for (size_t i = 0; m != NULL && i < m->jobs->n_jobs; i++) {
            add_job(s, m->jobs->jobs[i]->job);
        }
        op.cursor = m != NULL ? m->jobs->next : 0;
        op.place = m != NULL ? m->jobs->place : 0;
        free(memory);
    } while (op.cursor != 0);
}

/* A session's id is the revision that opened it. TRANSPORT_NONE: the history no
 * longer has that revision, or an old release wrote it. */
static Pb__Transport read_transport(struct collision_search *s,
                                    uint64_t session)
{
    Pb__Transport transport = PB__TRANSPORT__TRANSPORT_NONE;
    Pb__GetEvents op = PB__GET_EVENTS__INIT;
    void *memory = NULL;
    op.namespace_ = s->namespace_name;
    op.from = op.to = op.seen = session;
    const Pb__ClientMessage *m =
        fetch(s, &op.base, PB__CLIENT_MESSAGE__RESULT_EVENTS, &memory);
    const Pb__EventBatch *batch =
        m != NULL && m->events->n_batches > 0 ? m->events->batches[0] : NULL;
    for (size_t i = 0; batch != NULL && i < batch->n_events; i++) {
        if (batch->events[i]->kind == PB__EVENT_KIND__SESSION_OPENED) {
            transport = batch->events[i]->transport;
        }
    }
    free(memory);
    return transport;
}

/* --- one group ------------------------------------------------------------ */

static bool is_page(struct collision_search *s, struct collision_suspect who)
{
    const Pb__Transport transport = read_transport(s, who.session);
    if (transport == PB__TRANSPORT__TRANSPORT_NONE) {
        return who.looks_like_page;
    }
    return transport != PB__TRANSPORT__TRANSPORT_HTTP_API &&
           transport != PB__TRANSPORT__TRANSPORT_LIBBATON;
}

/* Pages describe their device. A server that does the same, or that ranks
 * itself last by a negative priority, contends with the user's devices on
 * purpose. */
static void add_session(struct collision_group *g, const Pb__SessionInfo *info)
{
    struct collision_suspect suspect = {.session = info->session};
    bool among_devices = false;
    for (size_t i = 0; i < info->n_capabilities; i++) {
        const Pb__Capability *has = info->capabilities[i];
        among_devices |=
            has->key != PB__CAPABILITY_KEY__PRIORITY || has->value < 0;
        suspect.looks_like_page |= has->key == PB__CAPABILITY_KEY__VISIBLE ||
                                   has->key == PB__CAPABILITY_KEY__RTT_MS ||
                                   has->key == PB__CAPABILITY_KEY__IDLE_DEVICE;
    }
    /* No page has a stop timeout. */
    const bool surely_server = info->stop_ms != 0;
    if (!among_devices && !info->observer &&
        (g->server == 0 || surely_server)) {
        g->server = info->session;
    }
    if ((among_devices || g->is_job) && !surely_server &&
        g->suspects_n < SUSPECTS_MAX) {
        g->suspects[g->suspects_n++] = suspect;
    }
}

static bool has_page(struct collision_search *s,
                     const struct collision_group *g)
{
    for (uint32_t i = 0; i < g->suspects_n; i++) {
        if (is_page(s, g->suspects[i])) {
            return true;
        }
    }
    return false;
}

static void add_name(struct collision_list *list, const char *namespace_name,
                     const struct collision_group *g)
{
    const size_t used = strlen(list->names);
    const size_t left = sizeof list->names - used;
    if ((size_t)snprintf(list->names + used, left, "%s%s/%s",
                         used > 0 ? ", " : "", namespace_name,
                         g->name) >= left) {
        list->names[used] = '\0';
        list->unnamed_n++;
    }
}

static void judge(struct collision_search *s, const struct collision_group *g)
{
    if ((!g->is_job && g->server == 0) || !has_page(s, g)) {
        return;
    }
    if (g->is_job) {
        add_name(&s->jobs, s->namespace_name, g);
    } else if (!is_page(s, (struct collision_suspect){.session = g->server})) {
        add_name(&s->locks, s->namespace_name, g);
    }
}

/* --- all groups ----------------------------------------------------------- */

/* Rooms, named roles and slots are made for servers and pages to share. */
static bool is_shared_by_design(const char *group)
{
    return room_of_group(group) != NULL ||
           strncmp(group, SLOT_GROUP_PREFIX, strlen(SLOT_GROUP_PREFIX)) == 0;
}

/* A node lists the sessions of a group together. */
static void take_session(struct collision_search *s, struct collision_group *g,
                         const Pb__SessionInfo *info)
{
    if (is_shared_by_design(info->group)) {
        return;
    }
    if (strcmp(info->group, g->name) != 0) {
        judge(s, g);
        *g = (struct collision_group){.is_job = is_job(s, info->group)};
        (void)snprintf(g->name, sizeof g->name, "%s", info->group);
    }
    add_session(g, info);
}

static void search_namespace(struct collision_search *s,
                             const Pb__NamespaceUsage *usage)
{
    if (usage->used == NULL || usage->used->sessions == 0 ||
        namespace_is_reserved(codec_text(usage->namespace_))) {
        return;
    }
    struct collision_group group = {.name = ""};
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.namespace_ = s->namespace_name = usage->namespace_;
    read_jobs(s);
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m =
            fetch(s, &op.base, PB__CLIENT_MESSAGE__RESULT_SESSIONS, &memory);
        for (size_t i = 0; m != NULL && i < m->sessions->n_sessions; i++) {
            take_session(s, &group, m->sessions->sessions[i]);
        }
        op.cursor = m != NULL ? m->sessions->next : 0;
        free(memory);
    } while (op.cursor != 0);
    judge(s, &group);
    tdestroy(s->job_names, free);
    s->job_names = NULL;
}

static void report(const struct collision_list *list, enum finding_kind kind,
                   const char *sentence, struct findings *out)
{
    if (list->unnamed_n > 0) {
        findings_add(out, kind, 0, "%s: %s and %u more.", sentence, list->names,
                     list->unnamed_n);
    } else if (list->names[0] != '\0') {
        findings_add(out, kind, 0, "%s: %s.", sentence, list->names);
    }
}

void collisions_examine(struct cli *c, struct findings *out)
{
    if (out->skipped[FINDING_JOB_COLLISION] &&
        out->skipped[FINDING_LOCK_COLLISION]) {
        return;
    }
    struct collision_search s = {.c = c,
                                 .until_ms = client_now_ms() + c->timeout_ms};
    Pb__GetNamespaces op = PB__GET_NAMESPACES__INIT;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m =
            fetch(&s, &op.base, PB__CLIENT_MESSAGE__RESULT_NAMESPACES, &memory);
        for (size_t i = 0; m != NULL && i < m->namespaces->n_namespaces; i++) {
            search_namespace(&s, m->namespaces->namespaces[i]);
        }
        op.cursor = m != NULL ? m->namespaces->next : 0;
        free(memory);
    } while (op.cursor != 0);
    report(&s.jobs, FINDING_JOB_COLLISION,
           "A connected user has the name of a job, and can block it and read "
           "its saved progress",
           out);
    report(&s.locks, FINDING_LOCK_COLLISION,
           "A connected user has the name of a server's lock or elector, and "
           "can take it over",
           out);
    if (s.incomplete) {
        (void)fputs("baton: the search for users named like a job or lock is "
                    "incomplete; try a longer --timeout\n",
                    stderr);
    }
}
