#include "cli/probe/probe_url.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "util/text/address.h"

bool probe_url_is_plain(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (*at <= ' ' || *at > '~') {
            return false;
        }
    }
    return text[0] != '\0';
}

/* Returns the text after the scheme; NULL: it has none of ours. */
static const char *read_scheme(const char *text, bool *out_tls)
{
    static const char *const schemes[] = {"ws://", "wss://", "http://",
                                          "https://"};
    for (size_t i = 0; i < countof(schemes); i++) {
        if (strncasecmp(text, schemes[i], strlen(schemes[i])) == 0) {
            *out_tls = i % 2 == 1;
            return text + strlen(schemes[i]);
        }
    }
    return NULL;
}

const char *probe_url_read(const char *text, struct probe_url *out)
{
    const char *rest = read_scheme(text, &out->tls);
    if (rest == NULL) {
        return "it must begin with wss://, ws://, https:// or http://";
    }
    const size_t n = strcspn(rest, "/?#");
    const size_t target_n = strcspn(rest + n, "#");
    if (n >= sizeof out->host || target_n + 2 > sizeof out->target) {
        return "it is too long";
    }
    if (!probe_url_is_plain(text) || memchr(rest, '@', n) != NULL) {
        return "it must be ASCII, without blanks and without a user";
    }
    const char *usual = out->tls ? ":443" : ":80";
    const bool has_port = memchr(rest, ':', n) != NULL && rest[n - 1] != ']';
    (void)snprintf(out->address, sizeof out->address, "%.*s%s", (int)n, rest,
                   has_port ? "" : usual);
    const char *port = strrchr(out->address, ':');
    if (port == NULL || !address_ok(out->address, false)) {
        return "its host or its port is malformed";
    }
    const int host_n = (int)(port - out->address);
    const int bracket_n = rest[0] == '[';
    (void)snprintf(out->host, sizeof out->host, "%.*s", host_n - 2 * bracket_n,
                   rest + bracket_n);
    const int authority_n = strcmp(port, usual) == 0 ? host_n : (int)n;
    (void)snprintf(out->authority, sizeof out->authority, "%.*s", authority_n,
                   rest);
    (void)snprintf(out->origin, sizeof out->origin, "http%s://%.*s",
                   out->tls ? "s" : "", authority_n, rest);
    (void)snprintf(out->target, sizeof out->target, "%s%.*s",
                   rest[n] == '/' ? "" : "/", (int)target_n, rest + n);
    return NULL;
}
