#include "domain/access.h"

#include <stdio.h>
#include <string.h>

#include "domain/canon.h"
#include "proto/codec.h"

/* In the order of their bits. */
static const char verb_names[][9] = {"read", "register", "lead",  "write",
                                     "pass", "policy",   "admin", "snapshot"};
static_assert((1u << countof(verb_names)) - 1 == VERBS_ALL, "each has a name");

bool access_is_name(const char *name)
{
    const struct bytes text = codec_text(name);
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.data[i];
        const bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        const bool digit = c >= '0' && c <= '9';
        if (!letter && !digit && c != '_' && c != '.' && c != '@' && c != '-') {
            return false;
        }
    }
    return text.n > 0 && text.n <= ACCESS_NAME_BYTES_MAX;
}

static bool is_prefix(struct bytes pattern)
{
    return pattern.n > 0 && pattern.data[pattern.n - 1] == '*';
}

bool access_is_grant(const Pb__AccessGrant *grant)
{
    const struct bytes pattern = codec_text(grant->namespaces);
    const bool all = pattern.n == 1 && is_prefix(pattern);
    if (pattern.n == 0 || grant->verbs == 0 || grant->verbs > VERBS_ALL ||
        ((grant->verbs & VERBS_OF_CLUSTER) != 0 && !all)) {
        return false;
    }
    /* A '*' elsewhere is a letter, which its writer hardly meant. */
    for (size_t i = 0; i + 1 < pattern.n; i++) {
        if (pattern.data[i] == '*') {
            return false;
        }
    }
    uint8_t room[NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    const struct bytes form =
        canon_name(pattern, (struct canon_buffer){room, sizeof room}, &fault);
    return form.data != NULL && form.n == pattern.n &&
           memcmp(form.data, pattern.data, form.n) == 0;
}

bool access_matches(struct bytes pattern, struct bytes name)
{
    ASSERT(pattern.n > 0);
    const bool prefix = is_prefix(pattern);
    const size_t n = pattern.n - prefix;
    return (prefix ? name.n >= n : name.n == n) &&
           (n == 0 || memcmp(pattern.data, name.data, n) == 0);
}

uint32_t access_verb_of(struct bytes name)
{
    for (uint32_t i = 0; i < countof(verb_names); i++) {
        if (name.n == strlen(verb_names[i]) &&
            memcmp(name.data, verb_names[i], name.n) == 0) {
            return 1u << i;
        }
    }
    return 0;
}

/* Appends a word, behind `separator` unless it is the first. */
static void append(char *out, size_t out_bytes, const char *separator,
                   const char *word)
{
    const size_t n = strlen(out);
    ASSERT(n < out_bytes);
    const int wanted =
        snprintf(out + n, out_bytes - n, "%s%s", n > 0 ? separator : "", word);
    ASSERT(wanted >= 0);
}

void access_verbs_text(uint32_t verbs, char out[VERBS_TEXT_BYTES])
{
    out[0] = '\0';
    for (uint32_t i = 0; i < countof(verb_names); i++) {
        if ((verbs & 1u << i) != 0) {
            append(out, VERBS_TEXT_BYTES, ",", verb_names[i]);
        }
    }
}

void access_grants_text(Pb__AccessGrant *const *grants, size_t n,
                        char out[ACCESS_TEXT_BYTES])
{
    out[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        char verbs[VERBS_TEXT_BYTES];
        access_verbs_text(grants[i]->verbs, verbs);
        append(out, ACCESS_TEXT_BYTES, " ", grants[i]->namespaces);
        append(out, ACCESS_TEXT_BYTES, "=", verbs);
    }
}

void access_roles_text(char *const *roles, size_t n,
                       char out[ACCESS_TEXT_BYTES])
{
    out[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        append(out, ACCESS_TEXT_BYTES, ",", roles[i]);
    }
}

/* The words before and behind the name. */
static const struct {
    char before[20];
    char behind[48];
} change_words[] = {
    [PB__ACCESS_CHANGE__ACCESS_SET_ROLE] = {"role", "set:"},
    [PB__ACCESS_CHANGE__ACCESS_REMOVE_ROLE] = {"role", "removed"},
    [PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY] = {"identity", "added:"},
    [PB__ACCESS_CHANGE__ACCESS_SET_ROLES] = {"identity", "changed:"},
    [PB__ACCESS_CHANGE__ACCESS_SET_CERTIFICATE] = {"identity", "changed:"},
    [PB__ACCESS_CHANGE__ACCESS_REMOVE_IDENTITY] = {"identity", "removed"},
    [PB__ACCESS_CHANGE__ACCESS_ADD_TOKEN] = {"identity", "got a new token"},
    [PB__ACCESS_CHANGE__ACCESS_RETIRE_OLDER] = {"identity",
                                                "lost its older token"},
    [PB__ACCESS_CHANGE__ACCESS_RETIRE_NEWER] = {"identity",
                                                "lost its newest token"},
    [PB__ACCESS_CHANGE__ACCESS_ENABLE] = {"access control", "enabled"},
    [PB__ACCESS_CHANGE__ACCESS_DISABLE] = {"access control", "disabled"},
    [PB__ACCESS_CHANGE__ACCESS_RECOVER] = {"identity",
                                           "made an admin by the admin socket"},
    [PB__ACCESS_CHANGE__ACCESS_FOUND] = {"access control",
                                         "enabled by the nodes' settings"},
};

void access_change_text(const Pb__ChangeAccess *change,
                        char out[ACCESS_TEXT_BYTES])
{
    char list[ACCESS_TEXT_BYTES];
    const Pb__AccessChange kind = change->change;
    const bool adds = kind == PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
    ASSERT(kind > 0 && (size_t)kind < countof(change_words));
    out[0] = '\0';
    append(out, ACCESS_TEXT_BYTES, "", change_words[kind].before);
    const bool founds = kind == PB__ACCESS_CHANGE__ACCESS_FOUND;
    if (change->name[0] != '\0' && !founds) {
        append(out, ACCESS_TEXT_BYTES, " ", change->name);
    }
    append(out, ACCESS_TEXT_BYTES, " ", change_words[kind].behind);
    if (founds && change->admin_token_hash.len > 0) {
        append(out, ACCESS_TEXT_BYTES, " for ", ACCESS_ADMIN_ROLE);
    }
    if (founds && change->token_hash.len > 0) {
        append(out, ACCESS_TEXT_BYTES, " and ", change->name);
    }
    if (kind == PB__ACCESS_CHANGE__ACCESS_SET_ROLE) {
        access_grants_text(change->grants, change->n_grants, list);
        append(out, ACCESS_TEXT_BYTES, " ", list);
    }
    if (adds || kind == PB__ACCESS_CHANGE__ACCESS_SET_ROLES) {
        access_roles_text(change->roles, change->n_roles, list);
        append(out, ACCESS_TEXT_BYTES, " roles=", list);
    }
    if ((adds && change->certificate[0] != '\0') ||
        kind == PB__ACCESS_CHANGE__ACCESS_SET_CERTIFICATE) {
        append(out, ACCESS_TEXT_BYTES, " certificate=", change->certificate);
    }
}
