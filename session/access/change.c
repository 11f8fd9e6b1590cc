/* Checks and applies ChangeAccess. Each change is made on a copy first, so that
 * a refusal leaves nothing behind. */
#include <string.h>

#include "session/access/records.h"
#include "session/check.h"
#include "session/emit.h"
#include "util/text/utf8.h"

#define CHANGE(name) PB__ACCESS_CHANGE__ACCESS_##name

/* --- fields --------------------------------------------------------------- */

/* All zero stands for a token that was too long: see credential_set_token(). */
static bool is_hash(ProtobufCBinaryData hash)
{
    static const uint8_t zero[TOKEN_HASH_BYTES] = {0};
    return hash.len == TOKEN_HASH_BYTES &&
           memcmp(hash.data, zero, sizeof zero) != 0;
}

static bool has_credential(const Pb__ChangeAccess *c)
{
    if (!access_certificate_is_valid(c->certificate)) {
        return false;
    }
    if (c->change == CHANGE(ADD_IDENTITY) && c->token_hash.len == 0) {
        return c->certificate[0] != '\0';
    }
    const bool needs_token = c->change == CHANGE(ADD_IDENTITY) ||
                             c->change == CHANGE(ADD_TOKEN) ||
                             c->change == CHANGE(RECOVER);
    return !needs_token || is_hash(c->token_hash);
}

static bool has_name(const Pb__ChangeAccess *c)
{
    if (c->change == CHANGE(ENABLE) || c->change == CHANGE(DISABLE)) {
        return c->name[0] == '\0';
    }
    const bool of_role = c->change == CHANGE(SET_ROLE) ||
                         c->change == CHANGE(REMOVE_ROLE) ||
                         c->change == CHANGE(FOUND);
    const bool built_in =
        strlen(c->name) == strlen(ACCESS_ADMIN_ROLE) &&
        memcmp(c->name, ACCESS_ADMIN_ROLE, strlen(c->name)) == 0;
    return access_is_name(c->name) && !(of_role && built_in);
}

static bool is_founding(const Pb__Command *command)
{
    return command->change_access->change == CHANGE(FOUND) &&
           command->lease == 0 && command->version >= COMMAND_VERSION_TENANTS;
}

static uint32_t wrong_in_founding(const Pb__ChangeAccess *c)
{
    if (c->admin_token_hash.len == 0 && c->token_hash.len == 0) {
        return REASON_NONE;
    }
    if (!is_hash(c->admin_token_hash)) {
        return REASON_CREDENTIAL;
    }
    if (c->token_hash.len == 0) {
        return REASON_NONE;
    }
    if (!is_hash(c->token_hash) ||
        memcmp(c->token_hash.data, c->admin_token_hash.data,
               TOKEN_HASH_BYTES) == 0) {
        return REASON_CREDENTIAL;
    }
    if (!has_name(c)) {
        return REASON_ACCESS_NAME;
    }
    return access_grants_are_valid(c->grants, c->n_grants) ? REASON_NONE
                                                           : REASON_GRANTS;
}

static uint32_t wrong_field(const Pb__Command *command)
{
    const Pb__ChangeAccess *c = command->change_access;
    if (is_founding(command)) {
        return wrong_in_founding(c);
    }
    /* A client's command has a lease, and only the leader may recover. */
    if ((int)c->change < CHANGE(SET_ROLE) || c->change > CHANGE(RECOVER) ||
        (c->change == CHANGE(RECOVER)) != (command->lease == 0)) {
        return REASON_OP;
    }
    if (!has_name(c)) {
        return REASON_ACCESS_NAME;
    }
    if (c->change == CHANGE(SET_ROLE) &&
        !access_grants_are_valid(c->grants, c->n_grants)) {
        return REASON_GRANTS;
    }
    if (!access_roles_are_valid(c->roles, c->n_roles)) {
        return REASON_ROLES;
    }
    return has_credential(c) ? REASON_NONE : REASON_CREDENTIAL;
}

static bool grants_snapshots(const Pb__ChangeAccess *c)
{
    uint32_t verbs = 0;
    for (size_t i = 0; c->change == CHANGE(SET_ROLE) && i < c->n_grants; i++) {
        verbs |= c->grants[i]->verbs;
    }
    return (verbs & VERB_SNAPSHOT) != 0;
}

enum baton_status access_check_change(const Pb__Command *command,
                                      uint32_t *out_reason, int64_t *out_detail)
{
    const uint32_t reason = wrong_field(command);
    if (reason != REASON_NONE) {
        *out_reason = reason;
        return BATON_INVALID;
    }
    if (command->version < COMMAND_VERSION_TENANTS &&
        grants_snapshots(command->change_access)) {
        *out_reason = REASON_UPGRADE;
        *out_detail = COMMAND_VERSION_TENANTS;
        return BATON_UNSUPPORTED;
    }
    return BATON_OK;
}

/* --- one change ----------------------------------------------------------- */

struct amendment {
    struct apply *a;
    const Pb__ChangeAccess *c;
    struct credential credential; /* the caller's */
    /* The caller must stay an admin. Its identity; 0: it has none. */
    bool guarded;
    pool_index caller;
};

/* Returns false, so that a step can end with it. */
static bool refuse(const struct amendment *change, enum baton_status status,
                   uint32_t reason, int64_t detail)
{
    apply_refuse(change->a, status, reason, detail);
    return false;
}

/* True if one of the identity's roles besides `without` has the verb admin. */
static bool is_admin(const struct registry *r,
                     const struct access_identity *identity, pool_index without)
{
    uint32_t verbs = 0;
    for (uint32_t i = 0; i < identity->roles_n; i++) {
        if (identity->roles[i] != without) {
            verbs |= access_role_verbs(r, identity->roles[i]);
        }
    }
    return (verbs & VERB_ADMIN) != 0;
}

/* Returns the record at index `s`, or a new one if that is 0; NULL: refused. */
static struct access_record *to_write(const struct amendment *change,
                                      enum access_kind kind, pool_index s)
{
    struct registry *r = change->a->r;
    const uint32_t most = r->pools[OBJECT_ACCESS].capacity / 2;
    /* The way back for a locked-out operator also works at the limit. */
    const bool spare = change->c->change == CHANGE(RECOVER);
    if (s == 0 && r->objects_n[OBJECT_ACCESS] >= most + spare) {
        (void)refuse(change, BATON_LIMIT, REASON_ACCESS_CLUSTER, most);
        return NULL;
    }
    s = s != 0 ? s : access_make(r, kind, change->a->index, change->c->name);
    dirty_mark(r, OBJECT_ACCESS, s);
    return access_at(r, s);
}

static bool set_role(const struct amendment *change)
{
    const struct registry *r = change->a->r;
    const Pb__ChangeAccess *c = change->c;
    const pool_index s = access_find(r, ACCESS_ROLE, c->name);
    uint32_t verbs = 0;
    for (size_t i = 0; i < c->n_grants; i++) {
        verbs |= c->grants[i]->verbs;
    }
    if (change->guarded && (verbs & VERB_ADMIN) == 0 &&
        !is_admin(r, &access_at(r, change->caller)->identity, s)) {
        return refuse(change, BATON_CONFLICT, REASON_LOCKOUT, 0);
    }
    struct access_record *record = to_write(change, ACCESS_ROLE, s);
    if (record != NULL) {
        access_set_grants(&record->role, c->grants, c->n_grants);
    }
    return record != NULL;
}

static bool remove_role(const struct amendment *change)
{
    struct registry *r = change->a->r;
    const pool_index role = access_find(r, ACCESS_ROLE, change->c->name);
    if (role == 0) {
        return refuse(change, BATON_NOT_FOUND, REASON_NO_ROLE, 0);
    }
    int64_t users_n = 0;
    for (pool_index s = access_next(r, ACCESS_IDENTITY, 0); s != 0;
         s = access_next(r, ACCESS_IDENTITY, s)) {
        const struct access_identity *identity = &access_at(r, s)->identity;
        for (uint32_t i = 0; i < identity->roles_n; i++) {
            users_n += identity->roles[i] == role;
        }
    }
    if (users_n > 0) {
        return refuse(change, BATON_CONFLICT, REASON_ROLE_IN_USE, users_n);
    }
    dirty_delete(r, OBJECT_ACCESS, role);
    return true;
}

static bool remove_identity(const struct amendment *change)
{
    struct registry *r = change->a->r;
    const pool_index s = access_find(r, ACCESS_IDENTITY, change->c->name);
    if (s == 0) {
        return refuse(change, BATON_NOT_FOUND, REASON_NO_IDENTITY, 0);
    }
    if (change->guarded && s == change->caller) {
        return refuse(change, BATON_CONFLICT, REASON_LOCKOUT, 0);
    }
    dirty_delete(r, OBJECT_ACCESS, s);
    return true;
}

static bool edit_tokens(const struct amendment *change,
                        struct access_identity *identity)
{
    const Pb__ChangeAccess *c = change->c;
    const uint32_t n = identity->tokens_n;
    if (c->change == CHANGE(RETIRE_OLDER) && n == ACCESS_TOKENS_MAX) {
        memcpy(identity->tokens[0], identity->tokens[1], TOKEN_HASH_BYTES);
        identity->tokens_n--;
    } else if (c->change == CHANGE(RETIRE_NEWER) && n > 0) {
        identity->tokens_n--;
    } else if (c->change == CHANGE(RETIRE_OLDER) ||
               c->change == CHANGE(RETIRE_NEWER) || n == ACCESS_TOKENS_MAX) {
        return refuse(change, BATON_CONFLICT, REASON_TOKENS, n);
    } else if (access_token_at(identity, c->token_hash.data) != 0) {
        return refuse(change, BATON_CONFLICT, REASON_CREDENTIAL_TAKEN, 0);
    } else {
        memcpy(identity->tokens[n], c->token_hash.data, TOKEN_HASH_BYTES);
        identity->tokens_n++;
    }
    return true;
}

/* Makes the change on the copy. */
static bool edit(const struct amendment *change,
                 struct access_identity *identity)
{
    const Pb__ChangeAccess *c = change->c;
    const bool adds = c->change == CHANGE(ADD_IDENTITY);
    if (c->change == CHANGE(RECOVER)) {
        *identity =
            (struct access_identity){.roles = {ADMIN_ROLE_INDEX}, .roles_n = 1};
    }
    identity->owner = access_owner_of(c->name);
    if ((adds || c->change == CHANGE(SET_ROLES)) &&
        !access_set_roles(change->a->r, identity, c->roles, c->n_roles)) {
        return refuse(change, BATON_NOT_FOUND, REASON_NO_ROLE, 0);
    }
    if (adds || c->change == CHANGE(SET_CERTIFICATE)) {
        access_set_certificate(identity, c->certificate);
    }
    const bool keeps_tokens = c->change == CHANGE(SET_ROLES) ||
                              c->change == CHANGE(SET_CERTIFICATE) ||
                              (adds && c->token_hash.len == 0);
    return keeps_tokens || edit_tokens(change, identity);
}

/* True if the caller, whose identity this is, would still be an admin. */
static bool keeps_caller(const struct amendment *change,
                         const struct access_identity *after)
{
    const struct registry *r = change->a->r;
    const struct credential *shown = &change->credential;
    const bool known =
        shown->has_token
            ? access_token_at(after, shown->token_hash) != 0
            : after->certificate_owner ==
                  access_at(r, change->caller)->identity.certificate_owner;
    return known && is_admin(r, after, 0);
}

static bool change_identity(const struct amendment *change)
{
    const struct registry *r = change->a->r;
    const Pb__AccessChange kind = change->c->change;
    const pool_index s = access_find(r, ACCESS_IDENTITY, change->c->name);
    if (s != 0 && kind == CHANGE(ADD_IDENTITY)) {
        return refuse(change, BATON_CONFLICT, REASON_IDENTITY_EXISTS, 0);
    }
    if (s == 0 && kind != CHANGE(ADD_IDENTITY) && kind != CHANGE(RECOVER)) {
        return refuse(change, BATON_NOT_FOUND, REASON_NO_IDENTITY, 0);
    }
    struct access_identity after = {.roles_n = 0};
    if (s != 0) {
        after = access_at(r, s)->identity;
    }
    if (!edit(change, &after)) {
        return false;
    }
    if (access_is_taken(r, &after, s)) {
        return refuse(change, BATON_CONFLICT, REASON_CREDENTIAL_TAKEN, 0);
    }
    if (change->guarded && s == change->caller &&
        !keeps_caller(change, &after)) {
        return refuse(change, BATON_CONFLICT, REASON_LOCKOUT, 0);
    }
    struct access_record *record = to_write(change, ACCESS_IDENTITY, s);
    if (record != NULL) {
        record->identity = after;
    }
    return record != NULL;
}

static void make_first(struct registry *r, uint64_t born, const char *name,
                       pool_index role, ProtobufCBinaryData token_hash)
{
    struct access_identity *identity =
        &access_at(r, access_make(r, ACCESS_IDENTITY, born, name))->identity;
    *identity = (struct access_identity){.owner = access_owner_of(name),
                                         .roles = {role},
                                         .roles_n = 1,
                                         .tokens_n = 1};
    memcpy(identity->tokens[0], token_hash.data, TOKEN_HASH_BYTES);
}

/* One entry does all, so that a new Raft leader never finds half of it. */
static bool found(const struct amendment *change)
{
    struct registry *r = change->a->r;
    const Pb__ChangeAccess *c = change->c;
    const uint64_t index = change->a->index;
    const uint32_t most = r->pools[OBJECT_ACCESS].capacity / 2;
    if (r->access_rules != 0 || index < 2) {
        return refuse(change, BATON_CONFLICT, REASON_RULES_CHANGED, 0);
    }
    if (most < 3) {
        return refuse(change, BATON_LIMIT, REASON_ACCESS_CLUSTER, most);
    }
    /* Two identities need two keys for their rows. No earlier entry has used
     * its index for that. */
    if (c->admin_token_hash.len > 0) {
        make_first(r, index - 1, ACCESS_ADMIN_ROLE, ADMIN_ROLE_INDEX,
                   c->admin_token_hash);
    }
    if (c->token_hash.len > 0) {
        const pool_index role = access_make(r, ACCESS_ROLE, index, c->name);
        access_set_grants(&access_at(r, role)->role, c->grants, c->n_grants);
        make_first(r, index, c->name, role, c->token_hash);
    }
    r->access_on = true;
    return true;
}

static bool carry_out(const struct amendment *change)
{
    struct registry *r = change->a->r;
    const Pb__AccessChange kind = change->c->change;
    const uint32_t verbs =
        access_verbs(r, change->caller, (struct bytes){NULL, 0});
    if (change->guarded && (verbs & VERB_ADMIN) == 0) {
        return r->access_on ? refuse(change, BATON_NOT_ALLOWED, REASON_VERB, 0)
                            : refuse(change, BATON_CONFLICT, REASON_LOCKOUT, 0);
    }
    if (kind == CHANGE(ENABLE) || kind == CHANGE(DISABLE)) {
        r->access_on = kind == CHANGE(ENABLE);
        return true;
    }
    if (kind == CHANGE(SET_ROLE)) {
        return set_role(change);
    }
    if (kind == CHANGE(REMOVE_ROLE)) {
        return remove_role(change);
    }
    return kind == CHANGE(REMOVE_IDENTITY) ? remove_identity(change)
                                           : change_identity(change);
}

void access_change(struct apply *a, const Pb__Command *command)
{
    const Pb__ChangeAccess *c = command->change_access;
    struct registry *r = a->r;
    /* Nobody has checked the fields of the Raft leader's own command. */
    const uint32_t wrong = wrong_field(command);
    if (wrong != REASON_NONE) {
        apply_refuse(a, BATON_INVALID, wrong, 0);
        return;
    }
    struct amendment change = {
        .a = a,
        .c = c,
        .guarded = c->change != CHANGE(RECOVER) &&
                   (r->access_on || c->change == CHANGE(ENABLE)),
    };
    credential_of(c->caller_token_hash, c->caller_certificate,
                  &change.credential);
    change.caller = access_identify(r, &change.credential);
    if (is_founding(command) ? found(&change) : carry_out(&change)) {
        r->access_rules = a->index;
        (void)emit_session(a, EVENT_ACCESS_CHANGED, 0);
    }
}

void access_record_action(struct apply *a, const Pb__Command *command)
{
    const struct bytes text = check_bytes(command->record_action->text);
    if (!utf8_is_text(text, TEXT_BYTES_MAX)) {
        apply_refuse(a, BATON_INVALID, REASON_TEXT, 0);
        return;
    }
    emit_session(a, EVENT_CLUSTER_CHANGED, 0)->text = text;
}
