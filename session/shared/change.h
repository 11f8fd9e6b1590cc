/* change.h - steps that several commands about shared data take. They evict
 * only by revisions and costs, so all replicas drop the same items. */
#ifndef SESSION_SHARED_CHANGE_H
#define SESSION_SHARED_CHANGE_H

#include "session/shared/group_data.h"

/* The data was written, or its last session ended: its time to stay begins. */
void change_used(struct apply *a, const struct shared_place *p);

/* Drops, in this order and each from the oldest on:
 *   1. versions of the key of `newest` (0: none) beyond versions_kept;
 *   2. deleted keys beyond keys_max, with all their versions;
 *   3. the group's replaced versions and deletions, while the group is over its
 *      bytes; before COMMAND_VERSION_TENANTS also while the cluster is. */
void change_trim(struct registry *r, const struct shared_place *p,
                 pool_index newest);

/* Drops the oldest replaced versions and deletions of all groups, while the
 * cluster is over its limit. The data cost `before_bytes` before this entry. It
 * ends at most a little below that, so the largest write drops about 700. */
void change_make_space(struct registry *r, uint64_t before_bytes);

/* Removes a key with all its versions. That leaves no deletion and no event, so
 * an entry can do it for many keys. Readers prune at their next read. */
void change_remove_key(struct apply *a, pool_index newest);

void change_drop_oldest_message(struct registry *r, pool_index group_data);

/* Adds the entry's only event about shared data. `text` is copied. */
struct event *change_emit(struct apply *a, const struct shared_place *p,
                          enum event_kind kind, struct bytes text);

/* Returns the time until which the group's data stays without a session. */
uint64_t change_kept_until_ms(const struct apply *a,
                              const struct shared_place *p);

#endif
