#include "util/text/distance.h"

#include <string.h>

uint32_t distance_of(const char *a, const char *b)
{
    uint32_t row[DISTANCE_BYTES_MAX + 1];
    size_t bn = strlen(b);
    ASSERT(bn <= DISTANCE_BYTES_MAX);
    for (uint32_t j = 0; j <= bn; j++) {
        row[j] = j;
    }
    for (uint32_t i = 0; a[i] != 0; i++) {
        uint32_t corner = row[0];
        row[0] = i + 1;
        for (uint32_t j = 0; j < bn; j++) {
            uint32_t change = corner + (a[i] != b[j]);
            uint32_t grow = (row[j] < row[j + 1] ? row[j] : row[j + 1]) + 1;
            corner = row[j + 1];
            row[j + 1] = change < grow ? change : grow;
        }
    }
    return row[bn];
}
