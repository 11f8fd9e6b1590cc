#include "session/wall.h"

#include "session/shared/layout.h"

/* Smaller differences aren't worth their bytes in the log. NTP sets a clock
 * from 128 ms on. */
#define WALL_SLACK_MS 100u

void wall_stamp(const struct registry *r, uint64_t time_ms, uint64_t wall_ms,
                Pb__Command *command)
{
    const uint64_t shown_ms = time_ms + (uint64_t)r->wall.offset_ms;
    const uint64_t off_ms =
        max_u64(shown_ms, wall_ms) - min_u64(shown_ms, wall_ms);
    const bool has_fields = command->version >= COMMAND_VERSION_WALL;
    command->wall_ms = has_fields && off_ms > WALL_SLACK_MS ? wall_ms : 0;
    command->undated_offset_ms =
        has_fields && wall_is_unsettled(r) ? r->wall.undated_offset_ms : 0;
}

bool wall_is_unsettled(const struct registry *r)
{
    return !r->wall.settled && r->wall.undated_offset_ms != 0;
}

void wall_apply(struct registry *r, const Pb__Command *command)
{
    /* An older leader passes on whatever its client put into the fields. */
    if (command->version < COMMAND_VERSION_WALL) {
        return;
    }
    wall_settle(r, command->undated_offset_ms);
    if (command->wall_ms != 0) {
        wall_set(r, command->wall_ms);
    }
}

void wall_set(struct registry *r, uint64_t wall_ms)
{
    /* Two's complement also represents a wall clock that is behind cluster
     * time. */
    r->wall.offset_ms = (int64_t)(wall_ms - r->time_ms);
    r->wall.known = true;
    r->cluster_dirty = true;
}

void wall_settle(struct registry *r, int64_t undated_offset_ms)
{
    if (!r->wall.settled && undated_offset_ms != 0) {
        r->wall.undated_offset_ms = undated_offset_ms;
        r->wall.settled = true;
        r->cluster_dirty = true;
    }
}

uint64_t wall_date_item(struct registry *r)
{
    /* Not the command's version: a new leader's first commands may have an
     * older one than its log. */
    if (registry_command_version(r) >= COMMAND_VERSION_WALL) {
        return registry_wall_ms(r);
    }
    wall_note_undated(r);
    return 0;
}

void wall_note_undated(struct registry *r)
{
    if (!r->wall.settled) {
        r->wall.undated_offset_ms = r->wall.offset_ms;
    }
}

uint64_t wall_of_item(const struct registry *r, const struct item_facts *item)
{
    if (item->wall_ms != 0 || r->wall.undated_offset_ms == 0) {
        return item->wall_ms;
    }
    return item->written_ms + (uint64_t)r->wall.undated_offset_ms;
}
