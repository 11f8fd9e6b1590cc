#include "tests/script/registry_access.h"

#include <string.h>

#include "session/access/access.h"

#define ITEMS_MAX 20

struct items {
    char text[1024];
    char *all[ITEMS_MAX];
    size_t n;
};

static char *word(const struct datadriven_command *text, const char *key)
{
    const char *value = datadriven_value(text, key);
    return (char *)(uintptr_t)(value == NULL ? "" : value);
}

static void split(const char *text, const char *separator, struct items *out)
{
    char *rest = NULL;
    (void)snprintf(out->text, sizeof out->text, "%s", text);
    out->n = 0;
    for (char *item = strtok_r(out->text, separator, &rest); item != NULL;
         item = strtok_r(NULL, separator, &rest)) {
        ASSERT(out->n < ITEMS_MAX);
        out->all[out->n++] = item;
    }
}

static ProtobufCBinaryData hash_of(const char *token, struct credential *room)
{
    credential_set_token(room, codec_text(token));
    return codec_binary((struct bytes){room->token_hash,
                                       room->has_token ? TOKEN_HASH_BYTES : 0});
}

static void take_grants(const char *text, Pb__ChangeAccess *out)
{
    static struct items items;
    static Pb__AccessGrant grants[ITEMS_MAX];
    static Pb__AccessGrant *list[ITEMS_MAX];
    split(text, ",", &items);
    for (size_t i = 0; i < items.n; i++) {
        struct items verbs;
        char *colon = strchr(items.all[i], ':');
        ASSERT(colon != NULL);
        *colon = '\0';
        split(colon + 1, "+", &verbs);
        pb__access_grant__init(&grants[i]);
        grants[i].namespaces = items.all[i];
        for (size_t v = 0; v < verbs.n; v++) {
            grants[i].verbs |= access_verb_of(codec_text(verbs.all[v]));
        }
        list[i] = &grants[i];
    }
    out->grants = list;
    out->n_grants = items.n;
}

void script_access_sign(const struct kit *k,
                        const struct datadriven_command *text, Pb__Command *out)
{
    out->actor = word(text, "actor");
    out->rules = datadriven_number(text, "rules", access_rules(k->r));
}

bool script_access_command(const struct datadriven_command *text,
                           Pb__Command *out)
{
    static Pb__ChangeAccess m;
    static struct items roles;
    static struct credential hashes[3];
    char name[64];
    if (strcmp(text->verb, "access") != 0) {
        return false;
    }
    const char *change = datadriven_plain(text, 0);
    (void)snprintf(name, sizeof name, "ACCESS_%s",
                   change == NULL ? "" : change);
    const ProtobufCEnumValue *kind =
        protobuf_c_enum_descriptor_get_value_by_name(
            &pb__access_change__descriptor, name);
    if (kind == NULL) {
        datadriven_fail(text, "no such change");
    }
    pb__change_access__init(&m);
    m.change = (Pb__AccessChange)kind->value;
    m.name = word(text, "name");
    take_grants(word(text, "allow"), &m);
    split(word(text, "roles"), ",", &roles);
    m.roles = roles.all;
    m.n_roles = roles.n;
    m.certificate = word(text, "cert");
    m.token_hash = hash_of(word(text, "token"), &hashes[0]);
    m.caller_token_hash = hash_of(word(text, "as"), &hashes[1]);
    m.admin_token_hash = hash_of(word(text, "admin"), &hashes[2]);
    m.caller_certificate = word(text, "as-cert");
    out->op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    out->change_access = &m;
    return true;
}

bool script_access_show(const struct kit *k,
                        const struct datadriven_command *text, FILE *f)
{
    struct credential room;
    struct credential shown;
    char verbs[VERBS_TEXT_BYTES];
    if (strcmp(text->verb, "who") != 0) {
        return false;
    }
    credential_of(hash_of(word(text, "as"), &room), word(text, "as-cert"),
                  &shown);
    const uint32_t identity = access_identify(k->r, &shown);
    access_verbs_text(
        access_verbs(k->r, identity, codec_text(word(text, "ns"))), verbs);
    (void)fprintf(f, "%s: %s%s%s\n", access_is_on(k->r) ? "on" : "off",
                  identity == 0 ? "nobody" : access_name(k->r, identity),
                  verbs[0] != '\0' ? " " : "", verbs);
    return true;
}
