/* spelling.h - finds the registry's spelling of the names in a request.
 *
 *     asked: jobs / "nightly "  --canonical form-->  jobs / nightly
 *               if the registry still has "nightly " from an older version,
 *               that one is used until its last session ends
 *
 * Entries and rows hold names as they were proposed, and apply compares bytes.
 * So call registry_ask() before proposing a command or looking up a name. While
 * all names in the registry are canonical, this costs no more than computing
 * the canonical form. */
#ifndef SESSION_TABLE_SPELLING_H
#define SESSION_TABLE_SPELLING_H

#include "session/registry.h"

enum asked_part {
    ASKED_NAMESPACE,
    ASKED_GROUP,
    ASKED_DEVICE,
    ASKED_TAB,
    ASKED_PARTS,
};

struct asked {
    /* In: the names as given, NUL-terminated; empty: not given. Out: the names
     * as the registry has them, valid until the next apply. */
    char *parts[ASKED_PARTS];
    /* Out: one key for all names that look the same, to find them all. */
    struct bytes keys[ASKED_PARTS];
    /* If several scopes look the same, choose the one with this session, or
     * with this epoch. 0: any. */
    uint64_t session;
    uint64_t epoch;
    /* The command creates missing objects. Then a name that is refused today is
     * refused even if an old object has it. */
    bool makes;
    uint8_t buffer[ASKED_PARTS][NAME_BYTES_MAX + 1]; /* last: see asked_of() */
};

/* Prepares a question about that scope; NULL: none. */
void asked_of(struct asked *out, const Pb__Path *path);
/* About the names in a command. Returns the path that holds them; NULL: it
 * has none. */
Pb__Path *asked_of_command(const Pb__Command *c, struct asked *out);

/* Replaces the names in `asked`. INVALID: a name is refused; *out_reason says
 * which one, *out_detail why (domain/canon.h). */
MUST_USE enum baton_status registry_ask(const struct registry *r,
                                        struct asked *asked,
                                        uint32_t *out_reason,
                                        int64_t *out_detail);

/* Returns the canonical form, or the name itself if it has none. Names that
 * look the same have the same key. */
struct bytes spelling_key(struct bytes name,
                          uint8_t buffer[NAME_BYTES_MAX + 1]);

/* True for a name from an older version: it isn't canonical, or would be
 * refused today. */
bool spelling_is_legacy(struct bytes name);
/* True if the registry has such names. */
bool registry_has_legacy(const struct registry *r);

/* The hash of a name in the tables. */
uint32_t spelling_hash(const struct registry *r, struct bytes name,
                       uint32_t parent);

/* Copies the key and terminates it with NUL. */
void spelling_copy(struct bytes key, char out[NAME_BYTES_MAX + 1]);

/* Returns the next group after index `after` with these keys, in the order of
 * indexes; 0: none. */
uint32_t registry_next_by_key(const struct registry *r,
                              struct bytes namespace_name, struct bytes group,
                              uint32_t after);
/* True if there is a namespace with that key, or if the group at that index
 * belongs to one. */
/* The same for any group of these namespaces, if they have few. Otherwise it
 * returns after + 1, because trying each index is faster. */
uint32_t registry_next_of(const struct registry *r, struct bytes namespace_name,
                          uint32_t after, uint32_t *out_looked_n);
bool registry_has_namespace_key(const struct registry *r,
                                struct bytes namespace_name);
bool registry_is_in_namespace(const struct registry *r, uint32_t group,
                              struct bytes namespace_name);

#endif
