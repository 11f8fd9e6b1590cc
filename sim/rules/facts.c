#include "sim/rules/facts.h"

/* A map's values can't be 0, facts can. */
static void *value_of(uint64_t fact)
{
    return (void *)(uintptr_t)(fact + 1);
}

static uint64_t fact_of(const void *value)
{
    return (uint64_t)(uintptr_t)value - 1;
}

uint64_t facts_first(struct map *facts, uint64_t key, uint64_t value)
{
    const void *known = map_get(facts, key);
    if (known != NULL) {
        return fact_of(known);
    }
    map_put(facts, key, value_of(value));
    return value;
}

bool facts_get(const struct map *facts, uint64_t key, uint64_t *out_value)
{
    const void *known = map_get(facts, key);
    if (known != NULL) {
        *out_value = fact_of(known);
    }
    return known != NULL;
}

void facts_drop(struct map *facts, uint64_t key)
{
    const void *known = map_get(facts, key);
    if (known != NULL) {
        (void)map_take(facts, key, known);
    }
}
