/* setup_trial.h - a throwaway node that runs from a restored snapshot.
 *
 * It has the authority's keys, a temporary directory, free ports on loopback,
 * and another cluster's name. It is its cluster's only member, so it calls no
 * other node. The kernel kills it when this process ends. */
#ifndef CLI_SETUP_SETUP_TRIAL_H
#define CLI_SETUP_SETUP_TRIAL_H

#include <sys/types.h>

#include "cli/setup/setup_site.h"

struct trial_node {
    struct site *site;
    struct setup_path dir; /* empty: there is none */
    int ports[2];          /* sockets that reserve them; -1: none */
    char endpoint[32];
    pid_t pid; /* 0: it doesn't run */
};

/* Restores the file, and waits until the node listens. Needs site->issuer.
 * Failures, and the signals of cli_signals(), go into site->s. */
void trial_start(struct trial_node *t, struct site *site, const char *snapshot);
/* Kills the node, and deletes its directory. Call it also after a failure. */
void trial_end(struct trial_node *t);

#endif
