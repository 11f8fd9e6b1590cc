#include "domain/partition.h"

#include <string.h>

#include "util/text/digits.h"

static const char prefix[] = "partition-";
#define PREFIX_BYTES (sizeof prefix - 1)

struct bytes partition_name(uint32_t number, char out[PARTITION_NAME_BYTES])
{
    ASSERT(number < PARTITIONS_MAX);
    size_t n = PREFIX_BYTES + 1;
    for (uint32_t rest = number; rest >= 10; rest /= 10) {
        n++;
    }
    memcpy(out, prefix, PREFIX_BYTES);
    out[n] = '\0';
    for (size_t at = n; at > PREFIX_BYTES; number /= 10) {
        out[--at] = (char)('0' + number % 10);
    }
    return (struct bytes){(const uint8_t *)out, n};
}

bool partition_number(const char *name, uint32_t *out)
{
    uint64_t number = 0;
    if (strlen(name) <= PREFIX_BYTES ||
        memcmp(name, prefix, PREFIX_BYTES) != 0) {
        return false;
    }
    const char *digits = name + PREFIX_BYTES;
    if ((digits[0] == '0' && digits[1] != '\0') ||
        !decimal_read(digits, PARTITIONS_MAX - 1, &number)) {
        return false;
    }
    *out = (uint32_t)number;
    return true;
}

uint32_t partition_set_next(struct bytes set, uint32_t from)
{
    for (uint32_t p = from; p < PARTITIONS_MAX && p / 8 < set.n; p++) {
        if ((set.data[p / 8] >> p % 8 & 1) != 0) {
            return p;
        }
    }
    return PARTITIONS_MAX;
}
