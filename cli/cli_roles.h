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

#endif
