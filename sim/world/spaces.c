#include "sim/world/spaces.h"

#include <stdlib.h>
#include <string.h>

#include "sim/world/world.h"

#define LONG_1 "ns-with-a-name-that-is-too-long-to-be-kept-within-its-object-1"
#define LONG_2 "ns-with-a-name-that-is-too-long-to-be-kept-within-its-object-2"

/* Neighbours begin or end with each other, or differ in one byte. */
static const char *const spaces[SIM_SPACES_MAX] = {
    SIM_NAMESPACE, "ns-a", "ns-ab", "ns-\u00e9b", "ns-",  LONG_1,
    LONG_2,        "n",    "nS",    "NS",         "a-NS", "a-ns"};

static const char *const groups[] = {
    "g0",  "g1",  "g2",  "g3",  "g4",  "g5",  "g6",  "g7",  "g8",  "g9",  "g10",
    "g11", "g12", "g13", "g14", "g15", "g16", "g17", "g18", "g19", "g20", "g21",
    "g22", "g23", "g24", "g25", "g26", "g27", "g28", "g29", "g30", "g31"};
static_assert(countof(groups) == SIM_GROUPS_MAX, "each group has a name");

static uint32_t spaces_n(void)
{
    const uint32_t n = sim_world_now()->options.spaces_n;
    ASSERT(n >= 1 && n <= SIM_SPACES_MAX);
    return n;
}

const char *sim_space_name(uint32_t space)
{
    ASSERT(space < SIM_SPACES_MAX);
    const uint64_t first = spaces_n() == 1 ? 0 : sim_world_now()->options.seed;
    return spaces[(first % SIM_SPACES_MAX + space) % SIM_SPACES_MAX];
}

uint32_t sim_space_named(const char *name)
{
    for (uint32_t space = 0; space < spaces_n(); space++) {
        if (strcmp(sim_space_name(space), name) == 0) {
            return space;
        }
    }
    return SIM_SPACES_MAX;
}

uint32_t sim_space_of(uint32_t group)
{
    ASSERT(group < SIM_GROUPS_MAX);
    return group % spaces_n();
}

const char *sim_group_name(uint32_t group)
{
    ASSERT(group < SIM_GROUPS_MAX);
    return groups[group / spaces_n()];
}

uint32_t sim_group_named(const char *space, const char *name)
{
    const uint32_t first = sim_space_named(space);
    if (first == SIM_SPACES_MAX || name[0] != 'g' || name[1] == 0) {
        return SIM_GROUPS_MAX;
    }
    const uint64_t group = first + strtoull(name + 1, NULL, 10) * spaces_n();
    return (uint32_t)min_u64(group, SIM_GROUPS_MAX);
}

struct sim_filter sim_filter_named(const char *space, const char *group)
{
    return (struct sim_filter){sim_space_named(space),
                               sim_group_named(space, group)};
}

bool sim_filter_has(struct sim_filter f, struct sim_filter part)
{
    return (f.space == SIM_SPACES_MAX || f.space == part.space) &&
           (f.group == SIM_GROUPS_MAX || f.group == part.group);
}

struct sim_filter sim_filter_of(uint32_t group)
{
    return (struct sim_filter){sim_space_of(group), group};
}

const char *sim_filter_space(struct sim_filter f)
{
    return f.space == SIM_SPACES_MAX ? "" : sim_space_name(f.space);
}

const char *sim_filter_group(struct sim_filter f)
{
    return f.group == SIM_GROUPS_MAX ? "" : sim_group_name(f.group);
}
