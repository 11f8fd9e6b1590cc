/* probe_url.h - the address that a page gives to connect(), in its parts. */
#ifndef CLI_PROBE_PROBE_URL_H
#define CLI_PROBE_PROBE_URL_H

#include "util/base.h"

struct probe_url {
    bool tls;
    char host[128];      /* without the brackets of IPv6 */
    char address[144];   /* HOST:PORT */
    char authority[144]; /* the same without a default port */
    char origin[160];    /* of a page at this address */
    char target[2048];   /* the path and the query */
};

/* Reads ws, wss, http and https. Returns what is wrong, or NULL; static. */
const char *probe_url_read(const char *text, struct probe_url *out);
/* True if the text can be in a request as it is: ASCII without blanks. */
bool probe_url_is_plain(const char *text);

#endif
