#include "sim/relay/relay_admin.h"

#include <stdio.h>
#include <string.h>

#include "client/baton_slots.h"
#include "sim/relay/page.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/room_oracle.h"
#include "sim/relay/server.h"
#include "sim/workers/worker.h"

/* Keys of falling sizes leave no room for the smallest write. */
#define FILL_BYTES_MAX   8192u
#define FILL_BYTES_MIN   8u
#define FILL_KEYS_A_SIZE 8u
#define FILL_MS          8000u
/* tags of calls whose answers need nothing; the others are orders + 1 */
#define TAG_DONE UINT32_MAX

const char *const relay_admin_words[ADMIN_VERBS_N] = {
    "demote", "handoff", "resign", "forget", "fill", "admit", "remove"};

struct relay_admin_scope {
    struct user_name user;
    char device[NAME_BYTES_MAX + 1];
    char slot_group[BATON_SLOT_GROUP_BYTES];
    struct baton_scope scope;
};

static uint32_t whom_of(int64_t order)
{
    return (uint32_t)(order & 255);
}

static struct room_seat seat_of(int64_t order)
{
    return (struct room_seat){whom_of(order) >> 4, whom_of(order) & 15};
}

void relay_admin_order_text(int64_t order, char *out, size_t out_bytes)
{
    const uint32_t whom = whom_of(order);
    struct user_name name = relay_user_name(whom);
    if (relay_admin_verb_of(order) >= ADMIN_ADMIT) {
        (void)snprintf(out, out_bytes, "operator %s u%u %s",
                       relay_admin_words[relay_admin_verb_of(order)],
                       seat_of(order).user,
                       relay_user_name(seat_of(order).room).word);
        return;
    }
    if (whom >= RELAY_GROUPS_MAX) {
        sim_host_text(whom, name.word, sizeof name.word);
    }
    const bool named = relay_admin_verb_of(order) != ADMIN_FILL;
    (void)snprintf(out, out_bytes, "operator %s%s%s",
                   relay_admin_words[relay_admin_verb_of(order)],
                   named ? " " : "", named ? name.word : "");
}

/* Returns the first partition that the worker leads, or else the last one. */
static uint32_t partition_at(const struct sim_world *w, uint32_t host)
{
    const struct sim_worker *k =
        (const struct sim_worker *)relay_world_at(w->relays, host);
    uint32_t partition = 0;
    while (k != NULL && partition + 1 < w->options.partitions_n &&
           !k->holder.tasks[partition].leads) {
        partition++;
    }
    return partition;
}

/* Returns a scope that the server's libraries lead, or else the baton. Its kind
 * changes each second, so that both calls of a resignation mostly agree. */
static uint32_t library_scope_at(const struct sim_world *w, uint32_t host)
{
    const struct server *s =
        (const struct server *)relay_world_at(w->relays, host);
    const uint32_t firsts[] = {0, WORKER_SLOT(0), WORKER_BATON};
    for (uint32_t scope = firsts[w->now_us / SIM_S % countof(firsts)];
         s != NULL && scope < WORKER_BATON; scope++) {
        for (uint32_t i = 0; i < w->options.libraries_n; i++) {
            if (s->libraries[i].holder.tasks[scope].leads) {
                return scope;
            }
        }
    }
    return WORKER_BATON;
}

static void name_worker_scope(uint32_t scope, struct relay_admin_scope *out)
{
    const struct baton_pool pool = {RELAY_NAMESPACE, WORKER_GROUP, NULL};
    out->scope = (struct baton_scope){RELAY_NAMESPACE, WORKER_GROUP, ""};
    if (scope < WORKER_SLOT(0)) {
        out->scope.device = baton_partition_name(scope, out->device);
    } else if (scope < WORKER_BATON) {
        const enum baton_status status = baton_slot_scope(
            &pool, scope - WORKER_SLOT(0), out->slot_group, &out->scope);
        ASSERT(status == BATON_OK);
    }
}

/* `out` points into itself. */
static void name_scope(const struct sim_process *p, int64_t order,
                       struct relay_admin_scope *out)
{
    const uint32_t whom = whom_of(order);
    if (whom >= SIM_HOST_OF_SERVER(0)) {
        const uint32_t scope = whom >= SIM_HOST_OF_WORKER(0)
                                   ? partition_at(p->world, whom)
                                   : library_scope_at(p->world, whom);
        name_worker_scope(
            relay_admin_verb_of(order) == ADMIN_FORGET ? WORKER_BATON : scope,
            out);
        return;
    }
    const struct sim_page *page =
        (const struct sim_page *)relay_world_at(p->world->relays, whom);
    out->user = relay_user_name(page == NULL ? whom : page->user);
    if (page != NULL) {
        page_device_name(p->world, page->process.number, page->user,
                         out->device);
    }
    out->scope = (struct baton_scope){RELAY_NAMESPACE, out->user.text,
                                      page == NULL ? "" : out->device};
}

static void fill(struct sim_process *p)
{
    static const uint8_t value[FILL_BYTES_MAX];
    const struct baton_call call = {.tag = TAG_DONE};
    for (size_t n = FILL_BYTES_MAX; n >= FILL_BYTES_MIN; n /= 4) {
        for (uint32_t i = 0; i < FILL_KEYS_A_SIZE; i++) {
            char key[32];
            (void)snprintf(key, sizeof key, "%zu/%u", n, i);
            const struct baton_write write = {
                .scope = {RELAY_NAMESPACE, "filler", ""},
                .key = key,
                .value = value,
                .value_n = n,
                .ttl_ms = FILL_MS};
            (void)baton_key_set(p->batons[0], &call, &write, NULL);
        }
    }
}

static void change_seat(struct sim_process *p, struct room_seat seat,
                        uint32_t rights)
{
    const struct user_name user = relay_user_name(seat.user);
    char key[ROOM_ADMISSION_KEY_BYTES];
    char words[ROOM_RIGHTS_BYTES];
    room_seat_key(seat, key);
    room_rights_write(rights, words);
    const struct baton_write write = {.scope = {RELAY_NAMESPACE, user.text, ""},
                                      .key = key,
                                      .value = words,
                                      .value_n = strlen(words)};
    (void)baton_key_set(p->batons[0], &(struct baton_call){.tag = TAG_DONE},
                        &write, NULL);
}

/* A refused call is an order without effect, like one for a vacant scope. */
void relay_admin_order(struct sim_process *p, int64_t order)
{
    struct baton *b = p->batons[0];
    const struct baton_call call = {.tag = TAG_DONE};
    const struct baton_call first = {.tag = (uint64_t)order + 1};
    struct relay_admin_scope s;
    name_scope(p, relay_admin_verb_of(order) < ADMIN_ADMIT ? order : 0, &s);
    switch (relay_admin_verb_of(order)) {
    case ADMIN_DEMOTE:
        (void)baton_demote(b, &call, &s.scope, "by the operator", NULL);
        break;
    case ADMIN_HANDOFF:
        (void)baton_handoff(b, &call, &s.scope, 0, NULL);
        break;
    case ADMIN_RESIGN:
        (void)baton_leader(b, &first, &(struct baton_query){.scope = s.scope},
                           NULL);
        break;
    case ADMIN_FORGET:
        (void)baton_forget(b, &call, &s.scope, NULL);
        break;
    case ADMIN_FILL:
        fill(p);
        break;
    case ADMIN_ADMIT:
        change_seat(p, seat_of(order), ROOM_RIGHTS_ALL);
        break;
    case ADMIN_REMOVE:
        change_seat(p, seat_of(order), 0);
        break;
    case ADMIN_VERBS_N:
        break;
    }
    p->world->coverage.operator_orders++;
}

void relay_admin_command(struct sim_world *w, ProtobufCMessage *op)
{
    struct sim_process *p = relay_world_at(w->relays, SIM_HOST_OF_ADMIN);
    process_enter(p);
    (void)ops_command(p->batons[0], &(struct baton_call){.tag = TAG_DONE}, op,
                      NULL);
    sim_client_wake(p->client, w->now_us);
}

static void resign(struct sim_process *p, const struct baton_event *leader)
{
    const struct baton_call call = {.tag = TAG_DONE};
    struct relay_admin_scope s;
    name_scope(p, (int64_t)leader->tag - 1, &s);
    const struct baton_handover h = {.scope = s.scope,
                                     .epoch = leader->reply->epoch};
    (void)baton_resign(p->batons[0], &call, &h, NULL);
}

static void start(struct sim_process *p)
{
    const struct baton_options options = {.endpoints = p->client->endpoints,
                                          .label = RELAY_LABEL "admin",
                                          .timeout_ms = SIM_CALL_MS,
                                          .without_json = true};
    struct baton *b = NULL;
    const enum baton_status status = baton_open(&options, &b, NULL, 0);
    ASSERT(status == BATON_OK);
}

static uint64_t turn(struct sim_process *p)
{
    struct baton_event e;
    while (baton_poll(p->batons[0], 0, &e)) {
        if (e.type == BATON_DONE && e.tag != TAG_DONE && e.status == BATON_OK) {
            resign(p, &e);
        }
    }
    return UINT64_MAX;
}

/* No fault hits it, and it has no streams but libbaton's. */
const struct process_kind relay_admin_kind = {
    .bytes = sizeof(struct sim_process), .start = start, .turn = turn};
