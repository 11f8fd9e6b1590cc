/* redis_url.c - parses the URL in the setting backplane, and computes the name
 * and hash slot of a relay's channel. redis_url.h has the syntax. */
#include "relay/backplane/redis_url.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "util/text/address.h"
#include "util/text/digits.h"

/* Redis counts its databases in 32 bits. */
#define DATABASE_DIGITS_MAX 10

/* Decodes percent-encoding, such as %41 for A. Returns false if the text is
 * invalid or too long. */
static bool decode(struct bytes in, char *out, size_t out_bytes)
{
    size_t n = 0;
    for (size_t i = 0; i < in.n; i++) {
        uint8_t c = in.data[i];
        if (c == '%') {
            if (i + 2 >= in.n || !hex_read(&c, in.data + i + 1, 1) || c == 0) {
                return false;
            }
            i += 2;
        }
        if (n + 1 >= out_bytes) {
            return false;
        }
        out[n++] = (char)c;
    }
    out[n] = 0;
    return true;
}

static struct bytes between(const char *from, const char *to)
{
    return (struct bytes){(const uint8_t *)from, (size_t)(to - from)};
}

/* Reads USER:PASSWORD or :PASSWORD. */
static bool take_user(const char *from, const char *to, struct redis_url *out)
{
    const char *colon = memchr(from, ':', (size_t)(to - from));
    return colon != NULL &&
           decode(between(from, colon), out->user, sizeof out->user) &&
           decode(between(colon + 1, to), out->password, sizeof out->password);
}

/* Reads HOST, HOST:PORT or [V6]:PORT. */
static bool take_address(const char *from, const char *to,
                         struct redis_url *out)
{
    int n = (int)(to - from);
    const char *bracket = memchr(from, ']', (size_t)n);
    const char *behind = bracket == NULL ? from : bracket;
    bool port = memchr(behind, ':', (size_t)(to - behind)) != NULL;
    int written = snprintf(out->address, sizeof out->address, "%.*s%s", n, from,
                           port ? "" : ":6379");
    return written > 0 && (size_t)written < sizeof out->address &&
           address_ok(out->address, false);
}

/* Takes the URL's path as the prefix of all channel names. Braces are refused:
 * Redis hashes only the text within them, which would put all channels into one
 * shard. */
static bool take_prefix(const char *from, struct redis_url *out)
{
    int n = snprintf(out->prefix, sizeof out->prefix, "%s",
                     from[0] == 0 ? "baton" : from);
    return n > 0 && (size_t)n < sizeof out->prefix &&
           strpbrk(out->prefix, "{}/ ") == NULL;
}

/* If the path is a database's number, derives the prefix from it: /0 gives
 * "baton", and /3 gives "baton:3". Older relays use the path itself, which is
 * kept as the legacy prefix. Providers append options for other clients, as in
 * /0?ssl=true. */
static void take_database(struct redis_url *u)
{
    const size_t n = strspn(u->prefix, "0123456789");
    if (n == 0 || n > DATABASE_DIGITS_MAX ||
        (u->prefix[n] != 0 && u->prefix[n] != '?')) {
        return;
    }
    memcpy(u->legacy, u->prefix, sizeof u->legacy);
    const bool first = n == 1 && u->legacy[0] == '0';
    (void)snprintf(u->prefix, sizeof u->prefix, "baton%s%.*s", first ? "" : ":",
                   first ? 0 : (int)n, u->legacy);
}

const char *redis_url_scheme(const char *url, bool *out_tls)
{
    static const char *const schemes[] = {"redis://", "rediss://", "valkey://",
                                          "valkeys://"};
    for (size_t i = 0; i < countof(schemes); i++) {
        if (strncmp(url, schemes[i], strlen(schemes[i])) == 0) {
            /* Each scheme is followed by its form with TLS. */
            *out_tls = i % 2 == 1;
            return url + strlen(schemes[i]);
        }
    }
    return NULL;
}

bool redis_url_parse(const char *url, struct redis_url *out, char *error,
                     size_t error_bytes)
{
    struct redis_url u = {0};
    const char *from = redis_url_scheme(url, &u.tls);
    const char *why = NULL;
    if (from == NULL) {
        why = "it begins with redis:// or rediss://";
    } else {
        const char *slash = from + strcspn(from, "/");
        const char *at = memrchr(from, '@', (size_t)(slash - from));
        if (at != NULL && !take_user(from, at, &u)) {
            why = "the part before the @ is USER:PASSWORD or :PASSWORD, with "
                  "all characters but letters and digits as %41";
        } else if (!take_address(at == NULL ? from : at + 1, slash, &u)) {
            why = "HOST or HOST:PORT is missing, or isn't one";
        } else if (!take_prefix(slash + (*slash == '/'), &u)) {
            why =
                "the PATH is a database or a prefix of at most 64 characters, "
                "without /, spaces and braces";
        }
    }
    if (why != NULL) {
        (void)snprintf(error, error_bytes,
                       "the address of Redis isn't "
                       "redis://[[USER]:PASSWORD@]HOST[:PORT][/PATH]: %s",
                       why);
        return false;
    }
    take_database(&u);
    *out = u;
    return true;
}

struct redis_channel redis_channel(const char *prefix, uint64_t lease)
{
    struct redis_channel c;
    const int n = snprintf(c.name, sizeof c.name, "%s:%" PRIu64, prefix, lease);
    ASSERT(n > 0 && (size_t)n < sizeof c.name);
    return c;
}

/* The hash of Redis Cluster: CRC-16 (XMODEM) modulo the number of slots. */
uint16_t redis_slot(const char *channel)
{
    uint32_t crc = 0;
    for (const char *at = channel; *at != 0; at++) {
        crc ^= (uint32_t)(uint8_t)*at << 8;
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc & 0x8000) != 0 ? crc << 1 ^ 0x1021 : crc << 1;
        }
    }
    return (uint16_t)(crc & (REDIS_SLOTS - 1));
}
