/* config_inner.h - shared by the files that implement config.h.
 *
 *    config_table.c   the table of settings
 *    config_check.c   checks that involve several settings */
#ifndef NODE_DAEMON_CONFIG_INNER_H
#define NODE_DAEMON_CONFIG_INNER_H

#include "node/daemon/config.h"

extern const struct settings config_settings;

/* False if the setting has its default because nobody named it. */
bool config_is_given(const struct config *c, const char *name);

#endif
