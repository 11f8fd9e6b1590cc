/* The operator of access control, who works through the last client.
 *
 *   set up --> restart the clients --> enable --> change, repair ... --> repair
 *
 * A repair is one step towards rules under which each client may do all that
 * its program does. The admin looks at the committed rules before each step, so
 * calls may be lost, or take effect late. */
#include <stdio.h>
#include <string.h>

#include "client/system.h"
#include "sim/tenants/tenants_inner.h"

#define CHANGE(name) PB__ACCESS_CHANGE__ACCESS_##name
#define STEP_US      (20 * SIM_MS)
#define USERS        (TENANT_RELAY - 1)

/* A command with room for its fields. */
struct admin_order {
    Pb__ChangeAccess change;
    Pb__AccessGrant grants[ACCESS_GRANTS_MAX];
    Pb__AccessGrant *grant_list[ACCESS_GRANTS_MAX];
    char patterns[ACCESS_GRANTS_MAX][NAME_BYTES_MAX + 2];
    char *roles[TENANT_ROLES];
    char certificate[TENANT_TEXT_BYTES];
    uint8_t hash[TOKEN_HASH_BYTES];
};

static const struct tenant_rules *rules_of(const struct tenants *t)
{
    return access_oracle_rules(t, UINT64_MAX);
}

/* --- clients -------------------------------------------------------------- */

static uint32_t identity_of(const struct tenants *t, uint32_t client)
{
    return client + 1 == t->world->options.clients_n ? TENANT_ROOT
                                                     : 1 + client % USERS;
}

/* A third of the clients have only the certificate of their identity. Another
 * third have a token, and the certificate of another identity. */
uint32_t admin_certificate(const struct tenants *t, uint32_t client)
{
    const struct sim_options *o = &t->world->options;
    const uint32_t identity = identity_of(t, client);
    const uint32_t kind = (uint32_t)((o->seed + client) % 3);
    if (o->access_us == 0 || identity == TENANT_ROOT || kind == 2) {
        return 0;
    }
    return TENANT_CERTIFICATES + (kind == 0 ? identity : 1 + identity % USERS);
}

static bool needs_token(const struct tenants *t, uint32_t client)
{
    return t->admin.tokens[client] != 0 ||
           admin_certificate(t, client) !=
               TENANT_CERTIFICATES + identity_of(t, client);
}

/* Does what libbaton does when it finds another token in its file. */
static void hand_token(struct sim_client *c, struct baton *b, uint32_t token)
{
    if (token != 0 && c->up) {
        sim_system_of(c);
        tenant_credential_text(token, b->token.text);
        b->token.changed_ms = client_now_ms();
        b->token.unsent = true;
        sim_client_wake(c, c->world->now_us);
    }
}

void admin_hand_token(struct tenants *t, struct sim_client *c)
{
    hand_token(c, c->baton, t->admin.tokens[c->number]);
}

static void write_token(struct tenants *t, uint32_t client, uint32_t token)
{
    t->admin.tokens[client] = token;
    admin_hand_token(t, t->world->clients[client]);
}

/* Gives a client the newest token of its identity. False: all have it. */
static bool repair_file(struct tenants *t)
{
    for (uint32_t i = 0; i < t->world->clients_n; i++) {
        const struct tenant_identity *x =
            &rules_of(t)->identities[identity_of(t, i)];
        if (x->tokens_n > 0 && needs_token(t, i) &&
            t->admin.tokens[i] != x->tokens[x->tokens_n - 1]) {
            write_token(t, i, x->tokens[x->tokens_n - 1]);
            return true;
        }
    }
    return false;
}

/* A lease from before the identities belongs to nobody. Some clients keep one,
 * and lose it when access control begins. */
static void introduce(struct tenants *t)
{
    t->admin.introduced = true;
    for (uint32_t i = 0; i < t->world->clients_n; i++) {
        struct sim_client *c = t->world->clients[i];
        if (c->up && !c->paused && !c->leaves &&
            (identity_of(t, i) == TENANT_ROOT ||
             sim_chance(&t->admin.random, 800))) {
            sim_client_kill(c);
            (void)sim_client_start(c);
        }
    }
}

/* --- relays --------------------------------------------------------------- */

/* Half of the relays and workers have a certificate, the others a token. */
uint32_t admin_relay_certificate(const struct tenants *t, uint32_t host)
{
    const struct sim_options *o = &t->world->options;
    return o->access_us > 0 && host != SIM_HOST_OF_ADMIN &&
                   (o->seed + host) % 2 == 0
               ? TENANT_CERTIFICATES + TENANT_RELAY
               : 0;
}

void admin_hand_relay_token(struct tenants *t, struct sim_process *p)
{
    const uint32_t host = p->client->host;
    if (t->world->options.access_us == 0 ||
        admin_relay_certificate(t, host) != 0) {
        return;
    }
    for (uint32_t i = 0; i < p->batons_n; i++) {
        hand_token(p->client, p->batons[i],
                   host == SIM_HOST_OF_ADMIN ? TENANT_ROOT_TOKEN
                                             : t->admin.relay_token);
    }
}

/* Gives the running relays their newest token. False: they have it. */
static bool repair_relay_file(struct tenants *t)
{
    const struct tenant_identity *x = &rules_of(t)->identities[TENANT_RELAY];
    if (x->tokens_n == 0 ||
        t->admin.relay_token == x->tokens[x->tokens_n - 1]) {
        return false;
    }
    t->admin.relay_token = x->tokens[x->tokens_n - 1];
    for (uint32_t host = SIM_HOST_OF_RELAY(0); host < SIM_HOSTS_END; host++) {
        struct sim_process *p = relay_world_at(t->world->relays, host);
        if (p != NULL) {
            admin_hand_relay_token(t, p);
        }
    }
    return true;
}

bool admin_allows_relays(const struct tenants *t)
{
    const struct tenant_rules *r = rules_of(t);
    const struct tenant_role has = access_model_verbs(r, TENANT_RELAY);
    return !r->on ||
           (access_model_suits_relay(&has) &&
            access_model_identify(r, t->admin.relay_token) == TENANT_RELAY &&
            access_model_identify(r, TENANT_CERTIFICATES + TENANT_RELAY) ==
                TENANT_RELAY);
}

/* --- orders --------------------------------------------------------------- */

static void begin(struct admin_order *o, Pb__AccessChange change,
                  const char *name)
{
    pb__change_access__init(&o->change);
    o->change.change = change;
    o->change.name = (char *)(uintptr_t)name;
    o->change.grants = o->grant_list;
    o->change.roles = o->roles;
}

static void put_roles(struct admin_order *o, uint32_t set)
{
    for (uint32_t role = 0; role < TENANT_ROLES; role++) {
        if ((set >> role & 1) != 0) {
            o->roles[o->change.n_roles++] =
                (char *)(uintptr_t)tenant_role_name(role);
        }
    }
}

static void put_token(struct admin_order *o, uint32_t token)
{
    tenant_token_hash(token, o->hash);
    o->change.token_hash = (ProtobufCBinaryData){sizeof o->hash, o->hash};
}

static void put_certificate(struct admin_order *o, uint32_t certificate)
{
    tenant_credential_text(certificate, o->certificate);
    o->change.certificate = o->certificate;
}

/* It may be another identity's, or have been. */
static uint32_t draw_token(struct tenants *t)
{
    return (uint32_t)sim_between(&t->admin.random, TENANT_ROOT_TOKEN + 1,
                                 TENANT_CERTIFICATES - 1);
}

/* Adds a grant whose pattern matches the name: itself, or its beginning. */
static Pb__AccessGrant *put_grant(struct tenants *t, struct admin_order *o,
                                  const char *name)
{
    struct sim_random *r = &t->admin.random;
    const size_t at = o->change.n_grants++;
    const bool exact = name[0] != 0 && sim_chance(r, 650);
    size_t n = strlen(name);
    if (!exact && n > 0 && sim_chance(r, 500)) {
        n -= sim_magnitude(r, 1, n);
        while (n > 0 && ((uint8_t)name[n] & 0xC0) == 0x80) {
            n--; /* to the beginning of a character */
        }
    }
    ASSERT(at < ACCESS_GRANTS_MAX);
    (void)snprintf(o->patterns[at], sizeof o->patterns[at], "%.*s%s", (int)n,
                   name, exact ? "" : "*");
    pb__access_grant__init(&o->grants[at]);
    o->grants[at].namespaces = o->patterns[at];
    o->grants[at].verbs = TENANT_VERBS;
    o->grant_list[at] = &o->grants[at];
    return &o->grants[at];
}

static bool is_covered(const struct admin_order *o, const char *name)
{
    for (size_t i = 0; i < o->change.n_grants; i++) {
        if (access_model_matches(o->patterns[i], name)) {
            return true;
        }
    }
    return false;
}

static void set_relay_role(struct admin_order *o)
{
    begin(o, CHANGE(SET_ROLE), tenant_role_name(TENANT_RELAY));
    for (enum relay_space s = RELAY_SPACE_APP; s < RELAY_SPACES_END; s++) {
        Pb__AccessGrant *g = &o->grants[o->change.n_grants];
        pb__access_grant__init(g);
        g->namespaces = (char *)(uintptr_t)relay_space_name(s);
        g->verbs = access_model_relay_needs(s);
        o->grant_list[o->change.n_grants++] = g;
    }
}

/* Allows all verbs on all namespaces of the run, by patterns of any kind. */
static void set_full_role(struct tenants *t, struct admin_order *o,
                          uint32_t role)
{
    if (role == TENANT_RELAY) {
        set_relay_role(o);
        return;
    }
    const uint32_t spaces_n = t->world->options.spaces_n;
    const uint64_t first = sim_below(&t->admin.random, spaces_n);
    begin(o, CHANGE(SET_ROLE), tenant_role_name(role));
    for (uint32_t i = 0; i < spaces_n; i++) {
        const char *name = sim_space_name((uint32_t)((first + i) % spaces_n));
        if (!is_covered(o, name)) {
            (void)put_grant(t, o, name);
        }
    }
}

static uint32_t draw_verbs(struct tenants *t)
{
    struct sim_random *r = &t->admin.random;
    return sim_chance(r, 600) ? TENANT_VERBS & ~(1u << sim_below(r, 6))
                              : (uint32_t)sim_between(r, 1, TENANT_VERBS);
}

/* Takes verbs from some grants of a full role, or turns them to a namespace
 * with a similar name. */
static void set_narrow_role(struct tenants *t, struct admin_order *o,
                            uint32_t role)
{
    struct sim_random *r = &t->admin.random;
    set_full_role(t, o, role);
    const size_t n = o->change.n_grants;
    for (uint64_t left = sim_magnitude(r, 1, n); left > 0; left--) {
        Pb__AccessGrant *g = &o->grants[sim_below(r, n)];
        if (sim_chance(r, 250)) {
            g->namespaces = (char *)(uintptr_t)sim_space_name(
                (uint32_t)sim_below(r, SIM_SPACES_MAX));
        } else {
            g->verbs = draw_verbs(t);
        }
    }
}

static void set_extra_role(struct tenants *t, struct admin_order *o,
                           uint32_t role)
{
    const uint64_t space = sim_below(&t->admin.random, SIM_SPACES_MAX + 4);
    begin(o, CHANGE(SET_ROLE), tenant_role_name(role));
    Pb__AccessGrant *g = put_grant(
        t, o, space < SIM_SPACES_MAX ? sim_space_name((uint32_t)space) : "");
    g->verbs = 1u << sim_below(&t->admin.random, 6);
}

/* --- repairs -------------------------------------------------------------- */

static bool is_full(const struct tenants *t, uint32_t id)
{
    const struct tenant_role *role = &rules_of(t)->roles[id];
    if (id == TENANT_RELAY) {
        return access_model_suits_relay(role);
    }
    bool full = true;
    for (uint32_t space = 0; space < t->world->options.spaces_n; space++) {
        full = full && (TENANT_VERBS & ~role->verbs[space]) == 0;
    }
    return full;
}

/* False: the identity has all that it needs. */
static bool repair_identity(struct tenants *t, struct admin_order *o,
                            uint32_t id)
{
    const struct tenant_rules *r = rules_of(t);
    const struct tenant_identity *x = &r->identities[id];
    const char *name = tenant_identity_name(id);
    const uint32_t certificate = TENANT_CERTIFICATES + id;
    const uint32_t holder = access_model_identify(r, certificate);
    if (!is_full(t, id)) {
        set_full_role(t, o, id);
    } else if (holder != id && holder != TENANT_IDENTITIES) {
        begin(o, CHANGE(SET_CERTIFICATE), tenant_identity_name(holder));
    } else if (!x->exists) {
        begin(o, CHANGE(ADD_IDENTITY), name);
        put_roles(o, 1u << id);
        put_certificate(o, certificate);
        put_token(o, id == TENANT_ROOT ? TENANT_ROOT_TOKEN : draw_token(t));
    } else if ((x->roles >> id & 1) == 0) {
        begin(o, CHANGE(SET_ROLES), name);
        put_roles(o, x->roles | 1u << id);
    } else if (x->certificate != certificate) {
        begin(o, CHANGE(SET_CERTIFICATE), name);
        put_certificate(o, certificate);
    } else if (x->tokens_n == 0) {
        begin(o, CHANGE(ADD_TOKEN), name);
        put_token(o, draw_token(t));
    } else {
        return false;
    }
    return true;
}

/* Leaves `o` unchanged if the repair needs no command, or none is left. */
static void repair(struct tenants *t, struct admin_order *o)
{
    const bool on = !(t->admin.calm && t->admin.ends_off);
    /* The relays come first, so that pages work for much of the run. */
    if (t->world->relays != NULL &&
        (repair_relay_file(t) || repair_identity(t, o, TENANT_RELAY))) {
        return;
    }
    if (repair_file(t)) {
        return;
    }
    for (uint32_t id = 0; id <= USERS; id++) {
        if (repair_identity(t, o, id)) {
            return;
        }
    }
    if (!t->admin.introduced && !t->admin.calm) {
        introduce(t);
    } else if (t->admin.introduced && rules_of(t)->on != on) {
        begin(o, on ? CHANGE(ENABLE) : CHANGE(DISABLE), "");
    }
}

/* --- changes -------------------------------------------------------------- */

static void change_credential(struct tenants *t, struct admin_order *o,
                              const char *name)
{
    struct sim_random *r = &t->admin.random;
    const uint64_t dice = sim_below(r, 10);
    const uint64_t user = sim_below(r, USERS + 1);
    if (dice < 4) {
        begin(o, CHANGE(ADD_TOKEN), name);
        put_token(o, draw_token(t));
    } else if (dice < 8) {
        begin(o, dice < 6 ? CHANGE(RETIRE_OLDER) : CHANGE(RETIRE_NEWER), name);
    } else {
        begin(o, CHANGE(SET_CERTIFICATE), name);
        put_certificate(o,
                        user == 0 ? 0 : TENANT_CERTIFICATES + (uint32_t)user);
    }
}

/* Puts another identity's token, or an unknown one, into a client's file. */
static void mix_up(struct tenants *t, uint32_t client)
{
    const struct tenant_identity *other =
        &rules_of(t)->identities[sim_between(&t->admin.random, 1, USERS)];
    if (identity_of(t, client) != TENANT_ROOT) {
        write_token(t, client,
                    other->tokens_n > 0 ? other->tokens[0] : draw_token(t));
    }
}

static void change(struct tenants *t, struct admin_order *o)
{
    struct sim_random *r = &t->admin.random;
    const uint32_t client = (uint32_t)sim_below(r, t->world->clients_n);
    const uint32_t id = t->world->relays != NULL && sim_chance(r, 300)
                            ? TENANT_RELAY
                            : 1 + client % USERS;
    /* Any role but those of the admin and the relays. */
    const uint32_t drawn = (uint32_t)sim_between(r, 1, TENANT_ROLES - 2);
    const uint32_t role = drawn + (drawn >= TENANT_RELAY);
    const char *name = tenant_identity_name(id);
    const uint64_t dice = sim_below(r, 100);
    if (dice < 45) {
        set_narrow_role(t, o, id);
    } else if (dice < 53) {
        set_extra_role(t, o, TENANT_IDENTITIES + drawn % 2);
    } else if (dice < 65) {
        begin(o, CHANGE(SET_ROLES), name);
        put_roles(o, 1u << role | (sim_chance(r, 500) ? 1u << id : 0));
    } else if (dice < 69) {
        begin(o, CHANGE(REMOVE_ROLE), tenant_role_name(role));
    } else if (dice < 74) {
        begin(o, CHANGE(REMOVE_IDENTITY), name);
    } else if (dice < 89) {
        change_credential(t, o, name);
    } else if (dice < 94) {
        mix_up(t, client);
    } else {
        begin(o, CHANGE(DISABLE), "");
    }
}

/* --- the schedule --------------------------------------------------------- */

static void act(struct tenants *t, struct sim_client *c)
{
    struct tenant_admin *a = &t->admin;
    const struct sim_world *w = t->world;
    const bool plays = a->has_enabled && !a->calm;
    struct admin_order o;
    begin(&o, CHANGE(NONE), "");
    if (plays && (w->now_us < a->due_us || w->load_off)) {
        return;
    }
    if (plays && sim_chance(&a->random, 550)) {
        change(t, &o);
    } else {
        repair(t, &o);
    }
    a->due_us = w->now_us + sim_seldom(&a->random, w->options.access_us);
    if (o.change.change != CHANGE(NONE)) {
        sim_system_of(c);
        const enum baton_status status =
            ops_command(c->baton, &(struct baton_call){.tag = TENANT_ADMIN_TAG},
                        &o.change.base, NULL);
        ASSERT(status == BATON_OK);
        a->busy_us = w->now_us + SIM_CALL_MS * SIM_MS;
        sim_client_wake(c, w->now_us);
    }
}

static void step(void *arg, uint64_t a, uint64_t b)
{
    struct tenants *t = arg;
    struct sim_world *w = t->world;
    struct sim_client *c = w->clients[w->clients_n - 1];
    (void)a;
    (void)b;
    t->admin.has_enabled = t->admin.has_enabled || rules_of(t)->on;
    if (c->up && !c->paused && !c->leaves && w->now_us >= t->admin.busy_us) {
        act(t, c);
    }
    if (!w->quiet) {
        sim_world_later(w, STEP_US,
                        &(struct sim_event){.happen = step, .arg = t});
    }
}

void admin_start(struct tenants *t)
{
    const struct sim_options *o = &t->world->options;
    if (o->clients_n == 0) {
        return;
    }
    t->admin.random = sim_random_of(o->seed, SIM_FOR_TENANTS, 1);
    t->admin.ends_off = sim_chance(&t->admin.random, 200);
    t->admin.tokens[o->clients_n - 1] = TENANT_ROOT_TOKEN;
    sim_world_later(t->world, STEP_US,
                    &(struct sim_event){.happen = step, .arg = t});
}
