#include "util/text/address.h"

#include <string.h>

#include "util/text/digits.h"

#define PORT_DIGITS_MAX 5
#define PORT_MAX        65535u

/* Characters that have a meaning in URLs, and invisible ones. */
static bool is_foreign(char c)
{
    return (unsigned char)c <= ' ' || c == '/' || c == '?' || c == '#' ||
           c == '@' || c == '%';
}

static bool port_ok(const char *port, bool listening)
{
    uint64_t value = 0;
    return strlen(port) <= PORT_DIGITS_MAX &&
           decimal_read(port, PORT_MAX, &value) && (value > 0 || listening);
}

bool address_ok(const char *address, bool listening)
{
    size_t colons = 0;
    size_t host_n = 0; /* length up to the last colon */
    ASSERT(address != NULL);
    for (size_t i = 0; address[i] != 0; i++) {
        if (is_foreign(address[i])) {
            return false;
        }
        if (address[i] == ':') {
            colons++;
            host_n = i;
        }
    }
    if (colons == 0 || host_n > HOST_BYTES_MAX || (host_n == 0 && !listening)) {
        return false;
    }
    if (colons > 1 && (address[0] != '[' || address[host_n - 1] != ']')) {
        return false;
    }
    return port_ok(address + host_n + 1, listening);
}

static bool begins_with(const char *text, const char *lower)
{
    while (*lower != 0 &&
           (*text == *lower || (*text >= 'A' && *text + 32 == *lower))) {
        text++;
        lower++;
    }
    return *lower == 0;
}

void address_trim(char *address)
{
    static const char *const schemes[] = {"http://", "tcp://"};
    ASSERT(address != NULL);
    size_t n = strlen(address);
    for (size_t i = 0; i < countof(schemes); i++) {
        const size_t scheme_n = strlen(schemes[i]);
        if (n > scheme_n && begins_with(address, schemes[i])) {
            n -= scheme_n;
            memmove(address, address + scheme_n, n + 1);
        }
    }
    while (n > 0 && address[n - 1] == '/') {
        address[--n] = 0;
    }
}
