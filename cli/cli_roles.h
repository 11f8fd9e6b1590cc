/* cli_roles.h - the option --role, which a verb reads into c->role.name.
 * Without that option, these functions change and exclude nothing. */
#ifndef CLI_CLI_ROLES_H
#define CLI_CLI_ROLES_H

#include "cli/cli.h"

/* Checks the name, and makes it canonical. Returns like cli_parse(). */
MUST_USE int cli_roles_check(struct cli *c);
/* Then replaces the scope of a group or device by that of its role. */
void cli_roles_resolve(struct cli *c, struct cli_scope *scope);
/* Returns the resolved role for people, in place of `scope`. */
const char *cli_roles_shown(const struct cli *c, const char *scope);
/* Returns the baton's role for people, or else its scope; static. */
const char *cli_roles_baton(const Pb__HeldBaton *baton);
/* True if the contender, which may be NULL, is one for the role. */
bool cli_roles_wants(const struct cli *c, const Pb__Contender *contender);
/* Writes the field `contender`, unless that is NULL. */
void cli_roles_json(struct json_writer *w, const Pb__Contender *contender);

/* Sessions that contend for named roles. */
struct cli_contenders {
    const Pb__SessionInfo **sessions;
    size_t n;
    void **pages; /* the memory that the list owns */
    size_t pages_n;
};
/* Reads those of c->role.parent. A failed read only shortens the list. */
void cli_roles_read(struct cli *c, Pb__Consistency consistency,
                    struct cli_contenders *out);
/* Adds those of a page, which must outlast the list. */
void cli_roles_add(struct cli_contenders *list, const Pb__SessionsResult *page);
void cli_roles_free(struct cli_contenders *list);

/* These two point to the named roles of the resolved group, unless --role has
 * selected one of them. The first prints a note. The second returns the message
 * for a refusal, which is valid until the next call. */
void cli_roles_advise(struct cli *c);
const char *cli_roles_refusal(struct cli *c, uint32_t reason,
                              const char *message);

#endif
