/* origin.c - parses origins, and matches a page's header Origin against the
 * patterns that may connect. origin.h has the syntax. */
#include "relay/common/origin.h"

#include <stdio.h>
#include <string.h>

#include "proto/codec.h"

/* The parts point into `text`. */
struct origin_parts {
    char text[ORIGIN_BYTES];
    const char *scheme;
    const char *host; /* empty: any host */
    const char *port; /* empty: the scheme's default port */
};

static bool has_only(const char *text, const char *allowed)
{
    return text[strspn(text, allowed)] == 0;
}

static bool copy_lower(struct bytes text, char out[ORIGIN_BYTES])
{
    if (text.n >= ORIGIN_BYTES) {
        return false;
    }
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.data[i];
        if (c <= ' ' || c == ',') {
            return false;
        }
        out[i] = (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c);
    }
    out[text.n] = 0;
    return true;
}

static void cut_last(char *text, char c)
{
    const size_t n = strlen(text);
    if (n > 0 && text[n - 1] == c) {
        text[n - 1] = 0;
    }
}

/* Returns "" for schemes other than http and https. */
static const char *default_port(const char *scheme)
{
    if (strcmp(scheme, "https") == 0) {
        return "443";
    }
    return strcmp(scheme, "http") == 0 ? "80" : "";
}

static bool is_valid(const struct origin_parts *p)
{
    const char *name = p->host + (strncmp(p->host, "*.", 2) == 0 ? 2 : 0);
    /* Only a scheme other than http and https may leave out the host, as in
     * "moz-extension://". */
    const bool any_host =
        p->host[0] == 0 && p->port[0] == 0 && default_port(p->scheme)[0] == 0;
    return p->scheme[0] >= 'a' && p->scheme[0] <= 'z' &&
           has_only(p->scheme, "abcdefghijklmnopqrstuvwxyz0123456789+-.") &&
           (any_host || (name[0] != 0 && strpbrk(name, "/*") == NULL)) &&
           (strcmp(p->port, "*") == 0 || has_only(p->port, "0123456789"));
}

/* Splits an origin or a pattern into canonical parts. Returns false if it is
 * invalid. */
static bool split(struct bytes text, struct origin_parts *out)
{
    char *host = copy_lower(text, out->text) ? strstr(out->text, "://") : NULL;
    if (host == NULL) {
        return false;
    }
    host[0] = 0;
    host += 3;
    cut_last(host, '/');
    out->scheme = out->text;
    out->port = "";
    char *colon = strrchr(host, ':');
    /* An IPv6 address has colons between its brackets. */
    if (colon != NULL && strchr(colon, ']') == NULL) {
        colon[0] = 0;
        out->port =
            strcmp(colon + 1, default_port(out->scheme)) == 0 ? "" : colon + 1;
    }
    out->host = strcmp(host, "*") == 0 ? "" : host;
    if (strlen(host) > 1) {
        cut_last(host, '.');
    }
    return is_valid(out);
}

static bool is_all(struct bytes pattern)
{
    return pattern.n == 1 && pattern.data[0] == '*';
}

bool origin_canonical(struct bytes text, char out[ORIGIN_BYTES])
{
    struct origin_parts p;
    if (is_all(text)) {
        return copy_lower(text, out);
    }
    return split(text, &p) &&
           snprintf(out, ORIGIN_BYTES, "%s://%s%s%s", p.scheme, p.host,
                    p.port[0] != 0 ? ":" : "", p.port) > 0;
}

/* An empty pattern matches any host, and "*.example" each host that ends with
 * ".example". */
static bool host_matches(const char *pattern, const char *host)
{
    if (pattern[0] != '*') {
        return pattern[0] == 0 || strcmp(pattern, host) == 0;
    }
    const size_t end_n = strlen(pattern + 1);
    const size_t n = strlen(host);
    return n > end_n && strcmp(host + n - end_n, pattern + 1) == 0;
}

bool origin_matches(struct bytes pattern, const char *origin)
{
    struct origin_parts p;
    struct origin_parts o;
    if (is_all(pattern)) {
        return true;
    }
    return strchr(origin, '*') == NULL && split(pattern, &p) &&
           split(codec_text(origin), &o) && strcmp(p.scheme, o.scheme) == 0 &&
           host_matches(p.host, o.host) &&
           (strcmp(p.port, "*") == 0 || strcmp(p.port, o.port) == 0);
}

bool origin_is_listed(const char *list, const char *origin)
{
    for (const char *at = list; at[0] != 0;) {
        const size_t n = strcspn(at, ",");
        if (origin_matches((struct bytes){(const uint8_t *)at, n}, origin)) {
            return true;
        }
        at += n + (at[n] == ',');
    }
    return false;
}

bool origin_is_at(const char *origin, const char *host)
{
    struct origin_parts o;
    struct origin_parts h;
    char text[ORIGIN_BYTES];
    if (strchr(origin, '*') != NULL || !split(codec_text(origin), &o) ||
        o.host[0] == 0) {
        return false;
    }
    const int n = snprintf(text, sizeof text, "%s://%s", o.scheme, host);
    if (n < 0 || (size_t)n >= sizeof text || !split(codec_text(text), &h)) {
        return false;
    }
    /* Behind a proxy that ends TLS, a second proxy may add port 80 to the
     * header Host, although the page uses https. */
    const bool tls_ended = strcmp(o.scheme, "https") == 0 && o.port[0] == 0 &&
                           strcmp(h.port, default_port("http")) == 0;
    return strcmp(o.host, h.host) == 0 &&
           (strcmp(o.port, h.port) == 0 || tls_ended);
}
