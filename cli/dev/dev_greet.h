/* dev_greet.h - tells the user, or a program, that `baton dev` is ready. */
#ifndef CLI_DEV_DEV_GREET_H
#define CLI_DEV_DEV_GREET_H

#include "cli/dev/dev_site.h"

/* Writes DATA/env and DATA/jobs, and prints addresses, a token and the lines
 * for a page; or one line of JSON. `data` is the folder as the user knows it.
 * False: errno. */
MUST_USE bool dev_greet(const struct dev_site *s, const char *data, bool json);

#endif
