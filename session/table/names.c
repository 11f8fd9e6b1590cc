#include "session/table/names.h"

#include <string.h>

#include "session/table/state.h"

static uint32_t class_for(const struct name_pools *n, size_t name_bytes)
{
    uint32_t c = 0;
    while (name_bytes + NAME_FRAME_BYTES > n->classes[c].item_bytes) {
        c++;
        ASSERT(c < countof(n->classes));
    }
    return c;
}

bool name_pools_have_spare(const struct name_pools *n)
{
    for (size_t c = 0; c < countof(n->classes); c++) {
        if (n->classes[c].live + n->spare_n[c] > n->classes[c].capacity) {
            return false;
        }
    }
    return true;
}

name_ref name_put(struct name_pools *n, struct bytes name)
{
    ASSERT(name.n <= NAME_BYTES_MAX);
    if (name.n == 0) {
        return 0;
    }
    uint32_t c = class_for(n, name.n);
    pool_index s = pool_take(&n->classes[c]);
    ASSERT(s <= NAME_INDEX_MASK);
    uint8_t *item = pool_at(&n->classes[c], s);
    item[0] = (uint8_t)name.n;
    memcpy(item + 1, name.data, name.n);
    item[1 + name.n] = 0;
    return c << NAME_CLASS_SHIFT | s;
}

bool name_is(const struct name_pools *n, name_ref ref, struct bytes name)
{
    const struct bytes own = name_get(n, ref);
    return own.n == name.n && memcmp(own.data, name.data, name.n) == 0;
}

void name_drop(struct name_pools *n, name_ref ref)
{
    if (ref != 0) {
        pool_give(&n->classes[ref >> NAME_CLASS_SHIFT], ref & NAME_INDEX_MASK);
    }
}
