#include "cli/sessions/cli_nesting.h"

#include <stdlib.h>
#include <string.h>

#include "client/names/names.h"

/* The prefix BATON_ is reserved for settings and documented variables. */
#define VARIABLE "_BATON_LOCKS"

void nesting_enter(const struct cli *c, const struct cli_scope *group,
                   const char *pool)
{
    char pool_form[NAME_BYTES_MAX + 1] = "";
    char entry[4 * NAME_BYTES_MAX];
    char text[sizeof entry];
    if (pool != NULL) {
        names_form(pool, pool_form);
    }
    /* No name contains a tab, so an entry can't match part of another. */
    (void)snprintf(entry, sizeof entry, "\t%s/%s\t", cli_scope_text(group),
                   pool_form);
    const char *outer = getenv(VARIABLE);
    if (outer != NULL && strstr(outer, entry) != NULL) {
        (void)snprintf(
            text, sizeof text,
            "nested lock: an enclosing baton command already holds %s, and "
            "locks aren't reentrant: give the inner lock another name",
            cli_scope_text(group));
        cli_say(c, text);
        return;
    }
    char *all = NULL;
    const int n = asprintf(&all, "%s%s", outer != NULL ? outer : "", entry);
    ASSERT(n >= 0);
    (void)setenv(VARIABLE, all, 1);
    free(all);
}
