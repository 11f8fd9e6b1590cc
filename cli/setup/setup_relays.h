/* setup_relays.h - the options of `baton init` that become the settings of all
 * relays. */
#ifndef CLI_SETUP_SETUP_RELAYS_H
#define CLI_SETUP_SETUP_RELAYS_H

#include "cli/setup/setup_file.h"

/* The script that copies the certificate for browsers. Only a cluster whose
 * relays serve wss has it. */
#define RELAYS_WSS_SCRIPT "copy-wss.sh"

/* NULL or 0: not given. */
struct relay_wishes {
    const char *origin;
    const char *wss_cert; /* a path on the relays' machines */
    const char *wss_key;
    uint64_t forwarded;
    const char *keys_url;
    const char *issuer;
    const char *audience;
    const char *namespace_name;
};

void relay_wishes_check(struct setup *s, const struct relay_wishes *w);
/* Writes relays.conf and the script into the authority's folder. */
void relay_wishes_write(struct setup *s, const struct relay_wishes *w,
                        const char *folder);

#endif
