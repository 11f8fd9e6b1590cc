#include "domain/feature.h"

#include <string.h>

static bool is_allowed(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (c >= '0' && c <= '9') || c == '_' || c == '.' || c == ':' ||
           c == '-';
}

bool feature_is_name(const char *name)
{
    size_t n = 0;
    while (n < FEATURE_BYTES_MAX && is_allowed(name[n])) {
        n++;
    }
    return n > 0 && name[n] == '\0';
}

bool feature_same(const char *x, const char *y)
{
    const size_t n = strlen(x);
    return n == strlen(y) && memcmp(x, y, n) == 0;
}

bool features_are_valid(char *const *names, size_t n)
{
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        if (i == FEATURES_MAX || !feature_is_name(names[i])) {
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            if (feature_same(names[k], names[i])) {
                return false;
            }
        }
        bytes += strlen(names[i]) + 1;
    }
    return bytes <= FEATURES_BYTES_MAX;
}

size_t features_split(struct bytes features, char *out[FEATURES_MAX])
{
    size_t n = 0;
    for (size_t at = 0; at < features.n; n++) {
        ASSERT(n < FEATURES_MAX);
        out[n] = (char *)(uintptr_t)(features.data + at);
        at += strlen(out[n]) + 1;
    }
    return n;
}

bool features_have(struct bytes features, const char *name)
{
    char *names[FEATURES_MAX];
    const size_t n = features_split(features, names);
    for (size_t i = 0; i < n; i++) {
        if (feature_same(names[i], name)) {
            return true;
        }
    }
    return false;
}
