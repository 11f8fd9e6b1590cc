/* Pairs each answer and each entry with its request, and with the credentials
 * that the client had shown. */
#include "sim/tenants/tenants.h"

#include <stdlib.h>
#include <xxhash.h>

#include "sim/tenants/tenants_inner.h"

#define ARENA_BYTES (16u << 20)
#define HOST_BITS   8u

struct tenants *tenants_new(struct sim_world *w)
{
    if (w->options.spaces_n == 1 && w->options.access_us == 0 &&
        w->options.quotas_us == 0) {
        return NULL;
    }
    struct tenants *t = calloc(1, sizeof *t);
    ASSERT(t != NULL);
    t->world = w;
    t->memory = malloc(ARENA_BYTES);
    ASSERT(t->memory != NULL);
    arena_init(&t->arena, t->memory, ARENA_BYTES);
    access_oracle_init(t);
    prober_start(t);
    quotas_start(t);
    if (w->options.access_us > 0) {
        admin_start(t);
    }
    return t;
}

void tenants_free(struct tenants *t)
{
    if (t == NULL) {
        return;
    }
    for (uint32_t i = 0; i < t->requests.size; i++) {
        free(t->requests.entries[i].value);
    }
    map_fini(&t->requests);
    map_fini(&t->tokens);
    map_fini(&t->commands);
    map_fini(&t->owners);
    free(t->rules);
    free(t->memory);
    free(t);
}

/* --- clients -------------------------------------------------------------- */

void tenants_calm(struct tenants *t)
{
    if (t != NULL) {
        t->admin.calm = true;
    }
}

void tenants_started(struct tenants *t, struct sim_client *c)
{
    if (t != NULL) {
        t->prober.watches[c->number].id = 0;
        admin_hand_token(t, c);
        if (t->world->options.quotas_us > 0 && c->number % 2 == 0) {
            client_share(c->baton); /* like a relay */
        }
    }
}

void tenants_opened(struct tenants *t, struct sim_process *p)
{
    if (t != NULL && tenant_is_relay_host(p->client->host)) {
        admin_hand_relay_token(t, p);
    }
}

bool tenants_allow_relays(const struct tenants *t)
{
    return t == NULL ||
           (admin_allows_relays(t) && !quota_is_set(&t->quotas.of_relays));
}

bool tenants_event(struct tenants *t, const struct baton_event *e)
{
    if (t == NULL || e->type != BATON_DONE) {
        return false;
    }
    if (e->tag == TENANT_ADMIN_TAG) {
        t->admin.busy_us = 0;
    }
    return e->tag == TENANT_ADMIN_TAG || e->tag == TENANT_QUOTA_TAG;
}

static uint32_t certificate_of(const struct tenants *t, uint32_t host)
{
    if (t == NULL || host == SIM_HOST_OF_OPERATOR) {
        return 0;
    }
    return tenant_is_relay_host(host)
               ? admin_relay_certificate(t, host)
               : admin_certificate(t, host - SIM_HOST_OF_CLIENT(0));
}

static struct bytes text_of(struct tenants *t, uint32_t credential)
{
    if (credential == 0) {
        return (struct bytes){NULL, 0};
    }
    tenant_credential_text(credential, t->text);
    return codec_text(t->text);
}

struct bytes tenants_certificate(struct tenants *t, uint32_t host)
{
    return text_of(t, certificate_of(t, host));
}

struct bytes tenants_root_token(struct tenants *t)
{
    const bool needed = t != NULL && t->world->options.access_us > 0;
    return text_of(t, needed ? TENANT_ROOT_TOKEN : 0);
}

/* --- credentials ---------------------------------------------------------- */

/* A token counts before a certificate. */
static uint32_t credential_of(const struct tenants *t, uint64_t conn,
                              uint32_t host)
{
    uint64_t token = 0;
    return facts_get(&t->tokens, conn, &token) ? (uint32_t)token
                                               : certificate_of(t, host);
}

/* A request may wait in a queue while its client changes the token. */
static uint32_t shown_since(const struct tenants *t, uint32_t host,
                            uint64_t since_us)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < TENANT_CREDENTIALS; i++) {
        set |= t->shown_us[host][i] >= since_us ? 1u << i : 0;
    }
    return set;
}

/* The same in all attempts. */
static uint64_t number_of(const Pb__Command *c)
{
    return c->op_case == PB__COMMAND__OP_OPEN_LEASE
               ? XXH3_64bits(c->open_lease->nonce.data,
                             c->open_lease->nonce.len)
               : sim_mix(c->lease, c->sequence, 0);
}

/* --- frames --------------------------------------------------------------- */

/* A follower may have applied more than the leader that it asks. */
static uint64_t floor_of(const struct sim_node *n)
{
    const struct sim_world *w = n->world;
    uint64_t floor = node_applied(n->real);
    for (raft_id id = 1; !sim_node_leads(n) && id <= w->nodes_n; id++) {
        if (sim_node_leads(&w->nodes[id])) {
            floor = min_u64(floor, node_applied(w->nodes[id].real));
        }
    }
    return floor;
}

void tenants_request(struct tenants *t, const struct sim_node *n, uint64_t conn,
                     struct bytes frame)
{
    if (t == NULL) {
        return;
    }
    struct sim_world *w = t->world;
    const uint32_t host = sim_net_stream(w->net, conn)->hosts[0];
    arena_reset(&t->arena);
    const Pb__ClientRequest *q = codec_decode_request(frame, &t->arena);
    ASSERT(q != NULL);
    if (q->op_case == PB__CLIENT_REQUEST__OP_AUTHENTICATE) {
        facts_drop(&t->tokens, conn);
        (void)facts_first(
            &t->tokens, conn,
            tenant_credential_of(codec_bytes(q->authenticate->token)));
    } else if (q->op_case == PB__CLIENT_REQUEST__OP_COMMAND) {
        (void)facts_first(&t->commands, number_of(q->command),
                          w->now_us << HOST_BITS | host);
    }
    t->shown_us[host][credential_of(t, conn, host)] = w->now_us;
    const uint64_t key = sim_mix(conn, q->id, 0);
    /* A repetition on the same stream may get the answer to the first one. */
    if (q->op_case == PB__CLIENT_REQUEST__OP_AUTHENTICATE ||
        map_get(&t->requests, key) != NULL) {
        return;
    }
    struct tenant_request *r = malloc(sizeof *r);
    ASSERT(r != NULL);
    *r = (struct tenant_request){.op = q->op_case,
                                 .need = need_of_request(w, q),
                                 .host = host,
                                 .at_us = w->now_us,
                                 .floor = floor_of(n)};
    if (q->op_case == PB__CLIENT_REQUEST__OP_GET_EVENTS) {
        r->from = q->get_events->from;
    }
    map_put(&t->requests, key, r);
}

void tenants_answer(struct tenants *t, const struct sim_node *n, uint64_t conn,
                    struct bytes frame)
{
    if (t == NULL) {
        return;
    }
    arena_reset(&t->arena);
    const Pb__ClientMessage *m = codec_decode_message(frame, &t->arena);
    if (m == NULL || m->result_case == PB__CLIENT_MESSAGE__RESULT_GOODBYE) {
        return; /* R19 reports the first */
    }
    const struct tenant_request *r =
        map_get(&t->requests, sim_mix(conn, m->id, 0));
    if (r == NULL) {
        sim_world_fail(t->world, SIM_UNSAFE, "S31",
                       "node %u answers request %llu on a stream that never "
                       "had it",
                       n->id, (unsigned long long)m->id);
        return;
    }
    /* A node judges its watches again as soon as it takes another token. */
    const struct tenant_answer a = {
        .node = n,
        .request = r,
        .message = m,
        .credentials = r->op == PB__CLIENT_REQUEST__OP_WATCH
                           ? 1u << credential_of(t, conn, r->host)
                           : shown_since(t, r->host, r->at_us)};
    if (!tenant_is_relay_host(r->host)) {
        space_oracle_answer(t, &a);
    }
    access_oracle_answer(t, &a);
    quotas_answer(t, &a);
}

/* --- entries -------------------------------------------------------------- */

/* Returns the set of credentials with which the command may have come. */
static uint32_t credentials_of(const struct tenants *t, const Pb__Command *c)
{
    uint64_t first = 0;
    return facts_get(&t->commands, number_of(c), &first)
               ? shown_since(t, first & ((1u << HOST_BITS) - 1),
                             first >> HOST_BITS)
               : 0;
}

void tenants_entry(struct tenants *t, const struct model_entry *e, bool counts)
{
    if (t == NULL || e->command == NULL) {
        return;
    }
    space_oracle_entry(t, e);
    quotas_entry(t, e, counts);
    if (e->command->proposer_term == 0) {
        access_oracle_entry(t, e, counts, credentials_of(t, e->command));
    }
}

/* No model follows these commands, so their events show their effect. */
void tenants_relay_entry(struct tenants *t, const struct model_entry *e)
{
    if (t == NULL || e->events_n == 0) {
        return;
    }
    quotas_relay_entry(t, e);
    if (e->command != NULL && e->command->proposer_term == 0) {
        t->world->coverage.relay_commands_judged +=
            access_oracle_rules(t, e->revision)->on;
        access_oracle_entry(t, e, true, credentials_of(t, e->command));
    }
}
