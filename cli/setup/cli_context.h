/* cli_context.h - the settings with which `baton` reaches a cluster.
 *
 *    flags, else variables, else the context --cli_settle()--> struct cli
 *
 * With the flag --context, the variables don't count.
 *
 * A context is a file of settings (host/settings/settings.h):
 *
 *    ~/.config/baton/contexts/NAME.conf
 *    ~/.config/baton/contexts/NAME.conf.members    see member_cache.h
 *    ~/.config/baton/context               has the chosen NAME
 *
 * Only verbs that connect read it, so a broken one can be repaired. */
#ifndef CLI_SETUP_CLI_CONTEXT_H
#define CLI_SETUP_CLI_CONTEXT_H

#include "cli/cli.h"

/* The name of a context's file in a folder of `baton init`. */
#define CONTEXT_FILE "baton.conf"

/* Returns where a setting such as "endpoints" came from, for messages. */
const char *context_source(const char *name);
/* Returns the file with the certificate, in either form; NULL: none. */
const char *context_certificate(const struct cli *c);
/* Returns the file for the cluster's members; NULL: the endpoints aren't those
 * of a context. */
const char *context_members_file(const struct cli *c);
/* Visits the files of the stored contexts that have the endpoints and the
 * authority of the context at `path`. */
void context_each_copy(const char *path,
                       void (*visit)(const char *file, void *arg), void *arg);
/* Like cli_fail(), for a client that didn't open. Names the setting if a file
 * for TLS is the cause. */
int context_fail_to_open(const struct cli *c, enum baton_status status,
                         const char *error);
/* If the message is about a failure of TLS, writes it with the settings to
 * check, and returns true. */
bool context_advise(const struct cli *c, const char *message, char *out,
                    size_t bytes);

#endif
