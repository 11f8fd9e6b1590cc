#include "sim/tenants/access_model.h"

#include <stdio.h>
#include <string.h>

#include "session/shared/digest.h"

#define CHANGE(name) PB__ACCESS_CHANGE__ACCESS_##name

/* Some begin with others, and some identities are named like a role. */
static const char *const identities[TENANT_IDENTITIES] = {
    "root", "app", "app2", "ap", "App", "relay"};
static const char *const roles[TENANT_ROLES] = {
    ACCESS_ADMIN_ROLE, "ap",    "app",   "admin2", "adm",
    "app-relay",       "extra", "extra2"};

/* --- names ---------------------------------------------------------------- */

const char *tenant_identity_name(uint32_t identity)
{
    ASSERT(identity < TENANT_IDENTITIES);
    return identities[identity];
}

const char *tenant_role_name(uint32_t role)
{
    ASSERT(role < TENANT_ROLES);
    return roles[role];
}

static uint32_t place_of(const char *const *names, uint32_t n, const char *name)
{
    uint32_t i = 0;
    while (i < n && strcmp(names[i], name) != 0) {
        i++;
    }
    ASSERT(i < n);
    return i;
}

void tenant_credential_text(uint32_t credential, char out[TENANT_TEXT_BYTES])
{
    ASSERT(credential < TENANT_CREDENTIALS);
    if (credential >= TENANT_CERTIFICATES) {
        (void)snprintf(out, TENANT_TEXT_BYTES, "host.%s",
                       identities[credential - TENANT_CERTIFICATES]);
    } else if (credential > 0) {
        (void)snprintf(out, TENANT_TEXT_BYTES,
                       "a-token-of-the-simulated-cluster-%u", credential);
    } else {
        out[0] = 0;
    }
}

uint32_t tenant_credential_of(struct bytes text)
{
    char known[TENANT_TEXT_BYTES];
    for (uint32_t i = 1; text.n > 0 && i < TENANT_CREDENTIALS; i++) {
        tenant_credential_text(i, known);
        if (strlen(known) == text.n && memcmp(known, text.data, text.n) == 0) {
            return i;
        }
    }
    ASSERT(text.n == 0);
    return 0;
}

void tenant_token_hash(uint32_t token, uint8_t out[TOKEN_HASH_BYTES])
{
    char text[TENANT_TEXT_BYTES];
    ASSERT(token > 0 && token < TENANT_CERTIFICATES);
    tenant_credential_text(token, text);
    digest_bytes((struct bytes){(const uint8_t *)text, strlen(text)}, out);
}

static uint32_t token_of(ProtobufCBinaryData hash)
{
    uint8_t known[TOKEN_HASH_BYTES];
    for (uint32_t i = 1; hash.len > 0 && i < TENANT_CERTIFICATES; i++) {
        tenant_token_hash(i, known);
        if (memcmp(known, hash.data, sizeof known) == 0) {
            return i;
        }
    }
    ASSERT(hash.len == 0);
    return 0;
}

void tenant_actor(const struct tenant_rules *r, uint32_t credential,
                  char out[ACTOR_BYTES])
{
    const uint32_t identity = access_model_identify(r, credential);
    char text[TENANT_TEXT_BYTES];
    out[0] = 0;
    if (identity < TENANT_IDENTITIES) {
        (void)snprintf(out, ACTOR_BYTES, "%s", identities[identity]);
    } else if (credential >= TENANT_CERTIFICATES) {
        tenant_credential_text(credential, text);
        (void)snprintf(out, ACTOR_BYTES, "cert:%s", text);
    }
}

/* --- questions ------------------------------------------------------------ */

uint32_t access_model_identify(const struct tenant_rules *r,
                               uint32_t credential)
{
    for (uint32_t i = 0; credential != 0 && i < TENANT_IDENTITIES; i++) {
        const struct tenant_identity *x = &r->identities[i];
        if (x->certificate == credential ||
            (x->tokens_n > 0 && x->tokens[0] == credential) ||
            (x->tokens_n > 1 && x->tokens[1] == credential)) {
            return i;
        }
    }
    return TENANT_IDENTITIES;
}

struct tenant_role access_model_verbs(const struct tenant_rules *r,
                                      uint32_t identity)
{
    struct tenant_role sum = {.exists = true};
    ASSERT(identity < TENANT_IDENTITIES);
    for (uint32_t role = 0; role < TENANT_ROLES; role++) {
        if ((r->identities[identity].roles >> role & 1) == 0) {
            continue;
        }
        for (uint32_t space = 0; space <= SIM_SPACES_MAX; space++) {
            sum.verbs[space] |= r->roles[role].verbs[space];
        }
        for (uint32_t space = 0; space < RELAY_SPACES_END; space++) {
            sum.relay_verbs[space] |= r->roles[role].relay_verbs[space];
        }
        sum.anywhere |= r->roles[role].anywhere;
    }
    return sum;
}

uint32_t access_model_relay_needs(enum relay_space space)
{
    static const uint32_t verbs[RELAY_SPACES_END] = {
        [RELAY_SPACE_APP] =
            VERB_READ | VERB_REGISTER | VERB_LEAD | VERB_WRITE | VERB_PASS,
        [RELAY_SPACE_RELAYS] = VERB_READ | VERB_REGISTER,
        [RELAY_SPACE_CLAIMS] = VERB_READ | VERB_REGISTER | VERB_POLICY};
    return verbs[space];
}

bool access_model_suits_relay(const struct tenant_role *role)
{
    for (enum relay_space s = RELAY_SPACE_APP; s < RELAY_SPACES_END; s++) {
        if ((access_model_relay_needs(s) & ~role->relay_verbs[s]) != 0) {
            return false;
        }
    }
    return true;
}

bool access_model_matches(const char *pattern, const char *name)
{
    while (pattern[0] != 0 && pattern[0] == name[0]) {
        pattern++;
        name++;
    }
    return strcmp(pattern, "*") == 0 || (pattern[0] == 0 && name[0] == 0);
}

/* --- changes -------------------------------------------------------------- */

static void grant(struct tenant_role *role, const char *pattern, uint32_t verbs)
{
    for (uint32_t space = 0; space < SIM_SPACES_MAX; space++) {
        if (access_model_matches(pattern, sim_space_name(space))) {
            role->verbs[space] |= verbs;
        }
    }
    for (enum relay_space s = RELAY_SPACE_APP; s < RELAY_SPACES_END; s++) {
        if (access_model_matches(pattern, relay_space_name(s))) {
            role->relay_verbs[s] |= verbs;
        }
    }
    role->verbs[SIM_SPACES_MAX] |= strcmp(pattern, "*") == 0 ? verbs : 0;
    role->anywhere |= verbs;
    role->exists = true;
}

void access_model_init(struct tenant_rules *r)
{
    *r = (struct tenant_rules){.on = false};
    grant(&r->roles[0], "*", VERBS_ALL);
}

static bool change_role(struct tenant_rules *r, const Pb__ChangeAccess *c)
{
    const uint32_t role = place_of(roles, TENANT_ROLES, c->name);
    bool may = r->roles[role].exists;
    for (uint32_t i = 0; i < TENANT_IDENTITIES; i++) {
        may = may && (r->identities[i].roles >> role & 1) == 0;
    }
    r->roles[role] = (struct tenant_role){.exists = false};
    for (size_t i = 0; i < c->n_grants; i++) {
        grant(&r->roles[role], c->grants[i]->namespaces, c->grants[i]->verbs);
    }
    return c->change == CHANGE(SET_ROLE) || may;
}

static bool set_roles(const struct tenant_rules *r, struct tenant_identity *x,
                      const Pb__ChangeAccess *c)
{
    bool known = true;
    x->roles = 0;
    for (size_t i = 0; i < c->n_roles; i++) {
        const uint32_t role = place_of(roles, TENANT_ROLES, c->roles[i]);
        known = known && r->roles[role].exists;
        x->roles |= 1u << role;
    }
    return known;
}

static bool set_certificate(const struct tenant_rules *r,
                            struct tenant_identity *x,
                            const Pb__ChangeAccess *c)
{
    const uint32_t certificate = tenant_credential_of((struct bytes){
        (const uint8_t *)c->certificate, strlen(c->certificate)});
    x->certificate = 0;
    const bool is_free =
        access_model_identify(r, certificate) == TENANT_IDENTITIES;
    x->certificate = certificate;
    return is_free;
}

static bool add_token(const struct tenant_rules *r, struct tenant_identity *x,
                      const Pb__ChangeAccess *c)
{
    const uint32_t token = token_of(c->token_hash);
    if (x->tokens_n == ACCESS_TOKENS_MAX ||
        access_model_identify(r, token) != TENANT_IDENTITIES) {
        return false;
    }
    x->tokens[x->tokens_n] = token;
    x->tokens_n += token != 0;
    return true;
}

static bool change_identity(struct tenant_rules *r, const Pb__ChangeAccess *c)
{
    struct tenant_identity *x =
        &r->identities[place_of(identities, TENANT_IDENTITIES, c->name)];
    if (x->exists == (c->change == CHANGE(ADD_IDENTITY))) {
        return false;
    }
    switch (c->change) {
    case CHANGE(ADD_IDENTITY):
        x->exists = true;
        return set_roles(r, x, c) && set_certificate(r, x, c) &&
               add_token(r, x, c);
    case CHANGE(SET_ROLES):
        return set_roles(r, x, c);
    case CHANGE(SET_CERTIFICATE):
        return set_certificate(r, x, c);
    case CHANGE(ADD_TOKEN):
        return add_token(r, x, c);
    case CHANGE(RETIRE_OLDER):
        x->tokens[0] = x->tokens[1];
        return x->tokens_n-- == ACCESS_TOKENS_MAX;
    case CHANGE(RETIRE_NEWER):
        return x->tokens_n-- > 0;
    default:
        ASSERT(c->change == CHANGE(REMOVE_IDENTITY));
        *x = (struct tenant_identity){.exists = false};
        return true;
    }
}

bool access_model_change(struct tenant_rules *r, const Pb__ChangeAccess *c)
{
    struct tenant_rules next = *r;
    bool done = true;
    if (c->change == CHANGE(ENABLE) || c->change == CHANGE(DISABLE)) {
        next.on = c->change == CHANGE(ENABLE);
    } else if (c->change == CHANGE(SET_ROLE) ||
               c->change == CHANGE(REMOVE_ROLE)) {
        done = change_role(&next, c);
    } else {
        done = change_identity(&next, c);
    }
    if (done) {
        *r = next;
    }
    return done;
}
