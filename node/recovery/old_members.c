#include "node/recovery/old_members.h"

#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "domain/generation.h"
#include "node/recovery/report.h"
#include "raft/config.h"
#include "store/snapshot/snapshot_file.h"
#include "util/text/digits.h"

/* A damaged database may make its reader loop. */
#define READ_SECONDS_MAX 120u

/* --- sets of nodes -------------------------------------------------------- */

bool old_members_insert(struct raft_nodes *nodes, raft_id id)
{
    if (nodes_has(nodes, id) || nodes->n == RAFT_NODES_MAX) {
        return nodes_has(nodes, id);
    }
    uint32_t at = nodes->n++;
    for (; at > 0 && nodes->ids[at - 1] > id; at--) {
        nodes->ids[at] = nodes->ids[at - 1];
    }
    nodes->ids[at] = id;
    return true;
}

bool old_members_read_ids(const char *text, struct raft_nodes *out)
{
    while (*text != '\0') {
        char word[16];
        uint64_t id = 0;
        const size_t n = strcspn(text, ",");
        (void)snprintf(word, sizeof word, "%.*s", (int)n, text);
        if (n >= sizeof word || !decimal_read(word, NODE_MAX, &id) || id == 0 ||
            !old_members_insert(out, (raft_id)id)) {
            return false;
        }
        text += n + (text[n] == ',');
    }
    return true;
}

static uint32_t count_common(const struct raft_nodes *a,
                             const struct raft_nodes *b)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < a->n; i++) {
        n += nodes_has(b, a->ids[i]);
    }
    return n;
}

/* --- sources -------------------------------------------------------------- */

struct node_member old_members_address(const Pb__Member *member)
{
    struct node_member out = {.id = member->node};
    (void)snprintf(out.peer, sizeof out.peer, "%s", member->peer);
    (void)snprintf(out.client, sizeof out.client, "%s", member->client);
    (void)snprintf(out.http, sizeof out.http, "%s", member->http);
    return out;
}

bool old_members_decode(struct bytes config, raft_index index,
                        struct old_members *out)
{
    uint8_t memory[2 * CONFIG_BYTES_MAX];
    struct arena arena;
    struct raft_config decoded;
    Pb__ConfigData *message = NULL;
    arena_init(&arena, memory, sizeof memory);
    if (config.n == 0 ||
        !wire_to_config(config, index, &arena, &decoded, &message)) {
        return false;
    }
    *out = (struct old_members){.config = decoded};
    for (size_t i = 0; i < message->n_members; i++) {
        out->addresses[out->addresses_n++] =
            old_members_address(message->members[i]);
    }
    return true;
}

static bool on_first_part(void *arg, const Pb__SnapshotPart *part)
{
    if (part->head != NULL) {
        (void)old_members_decode(codec_bytes(part->head->config),
                                 part->head->config_index, arg);
    }
    return false;
}

void old_members_of_snapshot(const struct replica_source *source,
                             const struct registry *loaded,
                             struct old_members *out)
{
    struct snapshot_summary summary;
    char error[SNAPSHOT_ERROR_BYTES];
    *out = (struct old_members){.from_data = false};
    for (uint32_t i = 0; registry_node_at(loaded, i) != 0; i++) {
        (void)old_members_insert(&out->config.voters,
                                 registry_node_at(loaded, i));
    }
    const bool whole =
        snapshot_walk((struct snapshot_file){source->file, source->keys},
                      on_first_part, out, &summary, error);
    ASSERT(!whole);
}

static bool on_entry(void *arg, const struct store_record *record)
{
    return record->entry.kind != RAFT_CONFIG ||
           old_members_decode(record->entry.data, record->entry.index, arg);
}

static bool read_data(struct store_look *look, struct old_members *out)
{
    const struct store_boot *boot = &look->boot;
    (void)old_members_decode(boot->checkpoint_config,
                             boot->checkpoint_config_index, out);
    return boot->last.index > 1 &&
           store_look_walk(look, STORE_LOOK_LOG, on_entry, out);
}

/* A child reads, because LMDB may crash on the damage that the restore is to
 * repair. */
bool old_members_of_data(const char *dir, const struct store_identity *id,
                         const struct data_keys *keys, struct old_members *out)
{
    struct old_members *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        return false;
    }
    const pid_t child = fork();
    if (child == 0) {
        struct store_look look;
        report_crash_as("");
        (void)alarm(READ_SECONDS_MAX);
        shared->from_data =
            store_look_open(&look, dir, id, keys) && read_data(&look, shared);
        _exit(0);
    }
    if (child > 0) {
        (void)waitpid(child, NULL, 0);
    }
    const bool found = shared->from_data;
    if (found) {
        *out = *shared;
    }
    (void)munmap(shared, sizeof *shared);
    return found;
}

/* --- rules ---------------------------------------------------------------- */

bool old_members_changed(const struct old_members *m)
{
    return m->config.index > 1;
}

bool old_members_merge(struct old_members *m, const struct old_members *other)
{
    const struct raft_nodes *ours = &m->config.voters;
    const bool newer = other->config.index > m->config.index ||
                       (other->config.index == m->config.index &&
                        other->from_data && !m->from_data);
    /* Nodes that lost their disks may have founded a smaller cluster. */
    const bool refounded = !old_members_changed(other) &&
                           count_common(ours, &other->config.voters) < ours->n;
    if (newer && !refounded) {
        *m = *other;
    }
    return newer && !refounded;
}

/* A member that `peers` lacks was added later, or the operator has left it out
 * because its machine is missing. Only the latter is possible in the first
 * configuration, whose members had each other in `peers`. */
static bool needs_unlisted(const struct old_members *m,
                           const struct attendance *a)
{
    const struct raft_nodes *seen = &m->config.voters;
    return m->config.index == 0 ? 2 * count_common(seen, &a->present) <= seen->n
                                : old_members_changed(m);
}

/* A node in `peers` that is no member was removed, or was added after this
 * configuration. Such nodes must be too few to run a cluster of their own,
 * unless a directory shows that none was added. A configuration at a floor
 * shows nothing: the other nodes may still run the generation before. */
static bool needs_non_member(const struct old_members *m,
                             const struct attendance *a)
{
    const uint32_t absent_n = a->peers.n - count_common(&a->peers, &a->present);
    const bool none_added =
        m->from_data && m->config.index % GENERATION_INDEXES != 0;
    return !old_members_changed(m) || (!none_added && absent_n >= a->present.n);
}

bool old_members_need(const struct old_members *m, const struct attendance *a,
                      raft_id absent)
{
    const bool listed = nodes_has(&a->peers, absent);
    return config_has(&m->config, absent) ? listed || needs_unlisted(m, a)
                                          : listed && needs_non_member(m, a);
}
