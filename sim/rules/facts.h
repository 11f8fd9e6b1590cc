/* facts.h - maps that keep the first number for each key. */
#ifndef SIM_RULES_FACTS_H
#define SIM_RULES_FACTS_H

#include "util/growing.h"

/* Returns the first value for `key`; stores `value` if there's none. It can't
 * be UINT64_MAX. */
uint64_t facts_first(struct map *facts, uint64_t key, uint64_t value);
/* False: no value. */
bool facts_get(const struct map *facts, uint64_t key, uint64_t *out_value);
void facts_drop(struct map *facts, uint64_t key);

#endif
