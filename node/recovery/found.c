/* found.c - `batond recover` and `batond restore`: found a cluster from an
 * older state. They differ only in where that state comes from. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/recovery/pending.h"
#include "node/recovery/rebuild.h"
#include "node/recovery/recovery.h"
#include "node/recovery/report.h"
#include "node/recovery/request.h"
#include "node/recovery/restore_barrier.h"
#include "node/recovery/settings_line.h"
#include "node/recovery/swap.h"
#include "raft/config.h"
#include "store/snapshot/snapshot_place.h"
#include "util/text/utf8.h"

/* A generation is ahead of the clock by its span: about a second at most. */
#define WAIT_MS_MAX 5000u

struct founding {
    struct recovery_request request;
    const char *dir;
    int dir_fd;
    struct store_identity id;
    struct store_look look;
    struct snapshot_summary snapshot;
    struct rebuild rebuild;
    struct barrier_result result; /* without --together, only the time */
    struct settings_line line;    /* only with --together */
    char old[SWAP_OLD_BYTES];
};

__attribute__((format(printf, 1, 2))) static bool refuse(const char *format,
                                                         ...)
{
    char raw[2048];
    char shown[2048];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(raw, sizeof raw, format, args);
    va_end(args);
    utf8_show(codec_text(raw), shown, sizeof shown);
    (void)fprintf(stderr, "batond: %s\n", shown);
    return false;
}

static bool refuse_data(bool damaged, const char *error)
{
    /* The store's own remedy assumes a running majority. */
    const char *remedy = damaged ? strstr(error, "; ") : NULL;
    return refuse(
        "%.*s%s",
        (int)(remedy != NULL ? (size_t)(remedy - error) : strlen(error)), error,
        damaged ? "; use another node or another snapshot" : "");
}

/* --- the source ----------------------------------------------------------- */

static bool open_snapshot(struct founding *f)
{
    const char *path = f->request.file;
    char error[SNAPSHOT_ERROR_BYTES];
    if (!snapshot_place_read(path, f->rebuild.source.keys,
                             &f->rebuild.source.file, &f->snapshot, error)) {
        return refuse("%s %s", snapshot_place_name(path, STDIN_FILENO), error);
    }
    f->rebuild.source.file_revision = f->snapshot.revision;
    return true;
}

/* Root's files would be unreadable for the service. */
static bool become_owner(const struct founding *f)
{
    struct stat st;
    if (geteuid() != 0 || fstat(f->dir_fd, &st) != 0 || st.st_uid == 0) {
        return true;
    }
    /* A user namespace may forbid setgroups(). */
    return ((setgroups(0, NULL) == 0 || errno == EPERM) &&
            setgid(st.st_gid) == 0 && setuid(st.st_uid) == 0) ||
           refuse("%s belongs to user %u: run this as that user (%s)", f->dir,
                  st.st_uid, strerror(errno));
}

/* Sets f->id; it stays zeroed if the directory is empty. */
static bool find_owner(struct founding *f)
{
    char name[256] = "";
    int code = 0;
    f->id = (struct store_identity){0};
    switch (store_identity_find(f->dir_fd, &f->id, name, sizeof name, &code)) {
    case STORE_FOUND_IDENTITY:
    case STORE_FOUND_NOTHING:
        return true;
    case STORE_FOUND_FOREIGN:
        return refuse("%s has no identity file, but other files (%s): check "
                      "`data`%s",
                      f->dir, name,
                      f->request.restores ? ", or move them away" : "");
    case STORE_FOUND_DAMAGED:
        f->id = (struct store_identity){0};
        return f->request.together ||
               refuse("%s: the identity file is damaged; %s", f->dir,
                      f->request.restores ? "move the directory's files away"
                                          : "use another node or a snapshot");
    case STORE_FOUND_ERROR:
        break;
    }
    return refuse("%s can't be read: %s", f->dir, strerror(code));
}

/* The lock lasts until the process ends. */
static bool lock_dir(struct founding *f)
{
    uint64_t pid = 0;
    int rc = 0;
    if (store_lock(f->dir_fd, &pid, &rc) < 0) {
        return rc != 0 ? refuse("%s can't be locked: %s", f->dir, strerror(rc))
                       : refuse("%s is in use by process %" PRIu64
                                ": stop the node first",
                                f->dir, pid);
    }
    /* The operator repeats a restore on all nodes, however far each came. */
    if (swap_is_pending(f->dir_fd) &&
        (!f->request.together || swap_finish(f->dir_fd, f->old) != 0)) {
        return refuse("%s has a recovery that was interrupted at its end: "
                      "start the node, which finishes it",
                      f->dir);
    }
    rc = swap_abandon(f->dir_fd);
    return rc == 0 || refuse("%s/" SWAP_UNFINISHED " can't be removed: %s",
                             f->dir, strerror(rc));
}

/* Returns true if it exists, and a power cut can't remove it again. */
static bool make_dir(const char *dir)
{
    char parent[CONFIG_PATH_BYTES + sizeof "/.."];
    if (mkdir(dir, 0700) != 0) {
        return errno == EEXIST;
    }
    (void)snprintf(parent, sizeof parent, "%s/..", dir);
    const int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd >= 0 && fsync(fd) == 0 && close(fd) == 0;
}

static bool open_dir(struct founding *f)
{
    if (f->request.restores && !make_dir(f->dir)) {
        return refuse("%s can't be made: %s", f->dir, strerror(errno));
    }
    f->dir_fd = open(f->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (f->dir_fd < 0) {
        return refuse("%s can't be opened: %s", f->dir, strerror(errno));
    }
    /* A foreign directory doesn't even get a lock file. */
    const bool ours = swap_is_pending(f->dir_fd) ||
                      faccessat(f->dir_fd, SWAP_UNFINISHED, F_OK, 0) == 0;
    return (ours || find_owner(f)) && become_owner(f) && lock_dir(f) &&
           find_owner(f);
}

static bool is_of_our_name(struct founding *f, uint64_t cluster)
{
    struct config *c = &f->request.config;
    return cluster - config_name_id(c) <= GENERATION_MAX ||
           config_take_older_cluster(c, cluster);
}

static bool look(struct founding *f)
{
    return store_look_open(&f->look, f->dir, &f->id, f->rebuild.source.keys);
}

/* A node that only waited to found or join a cluster has nothing to lose. */
static bool check_empty(struct founding *f)
{
    if (f->id.initialised && (!look(f) || f->look.boot.last.index > 1)) {
        return refuse("%s has a node's data: restore all nodes with "
                      "--together, move its files away, or use that "
                      "data with batond recover; batond doctor shows it",
                      f->dir);
    }
    return true;
}

/* The old data may be damaged, so only its identity is read. */
static bool check_ours(struct founding *f)
{
    return !f->id.initialised || is_of_our_name(f, f->id.cluster) ||
           refuse("%s belongs to another cluster than \"%s\": check `data`, or "
                  "move its files away",
                  f->dir, f->request.config.cluster);
}

/* 0: the directory has none, or is from before any recovery. */
static uint64_t generation_of_dir(const struct founding *f)
{
    const uint64_t generation =
        f->id.cluster - config_name_id(&f->request.config);
    return f->id.node != 0 && generation <= GENERATION_MAX ? generation : 0;
}

static bool open_survivor(struct founding *f)
{
    const struct config *c = &f->request.config;
    if (f->id.initialised &&
        (!is_of_our_name(f, f->id.cluster) || f->id.node != c->id)) {
        return refuse("%s belongs to node %u of %s, not to node %" PRIu64
                      " of \"%s\": use the settings of its own node",
                      f->dir, f->id.node,
                      is_of_our_name(f, f->id.cluster) ? "this cluster"
                                                       : "another cluster",
                      c->id, c->cluster);
    }
    if (f->id.initialised && generation_of_dir(f) < c->generation) {
        return refuse("%s has data from before the recovery of generation "
                      "%" PRIu64 ": use a newer node or snapshot. If none is "
                      "left, give --generation 0, and lose all since then",
                      f->dir, c->generation);
    }
    if (f->id.initialised && !look(f)) {
        return refuse_data(f->look.damaged, f->look.error);
    }
    if (f->look.boot.last.index <= 1) {
        return refuse("%s has no data: use another node, a snapshot (batond "
                      "restore FILE), or begin without data (batond restore "
                      "--empty)",
                      f->dir);
    }
    f->rebuild.source.look = &f->look;
    return true;
}

static bool load(struct founding *f)
{
    if ((f->request.file != NULL && !open_snapshot(f)) || !open_dir(f)) {
        return false;
    }
    report_crash_as("batond: the data is damaged, and can't be read; use "
                    "another node or another snapshot\n");
    const bool good =
        (f->request.together   ? check_ours(f)
         : f->request.restores ? check_empty(f)
                               : open_survivor(f)) &&
        (replica_load(&f->rebuild.replica, &f->rebuild.source, NULL) ||
         refuse_data(f->rebuild.replica.damaged, f->rebuild.replica.error));
    report_crash_as(NULL);
    return good;
}

/* --- the question --------------------------------------------------------- */

/* A snapshot can't know of recoveries after it, but the settings and an empty
 * node's directory may. */
static uint64_t earlier_generation(const struct founding *f)
{
    return max_u64(f->request.config.generation, generation_of_dir(f));
}

static bool choose(struct founding *f)
{
    struct rebuild *b = &f->rebuild;
    b->above = f->request.above;
    b->earlier = earlier_generation(f);
    switch (rebuild_choose(b, report_now_ms())) {
    case JUMP_OK:
        return true;
    case JUMP_CLOCK_BEHIND:
        return refuse("this machine's clock is behind the data's, and new "
                      "epochs follow from it: set the clock. If it is right, "
                      "give --above with the highest epoch that was ever "
                      "granted, or more");
    case JUMP_STATE_AHEAD:
        return refuse("an earlier recovery went beyond the clock, so the clock "
                      "doesn't tell how high epochs were: check it. If it is "
                      "right, give --above with the highest epoch that was "
                      "ever granted, or more. They reached at least %" PRIu64,
                      max_u64(registry_applied(b->replica.registry),
                              generation_floor(b->earlier)));
    case JUMP_TOO_HIGH:
        break;
    }
    return refuse("new epochs would come too close to 2^53: check this "
                  "machine's clock, and --above");
}

static void describe_source(struct founding *f)
{
    const struct snapshot_summary *s = &f->snapshot;
    char time[REPORT_TIME_BYTES];
    if (f->rebuild.source.look != NULL) {
        report_line("source", "%s, the data of node %u", f->dir, f->id.node);
        report_log(&f->look, &f->rebuild.replica);
    } else if (f->rebuild.source.file >= 0) {
        report_line("source", "%s, saved %s%s",
                    snapshot_place_name(f->request.file, STDIN_FILENO),
                    report_time(s->saved_ms, time),
                    s->stale ? "; STALE: saved without a majority" : "");
        if (!is_of_our_name(f, s->cluster)) {
            report_line("",
                        "It is from a cluster with another name than \"%s\".",
                        f->request.config.cluster);
        }
    } else {
        report_line("source", "none: the new cluster is empty");
        report_line("lost",
                    "All sessions, policies, limits, identities, shared "
                    "state and history.");
        return;
    }
    report_state(&f->rebuild.replica);
    report_line("lost",
                "Every change after revision %" PRIu64 ", even if it was "
                "acknowledged. Repeat later erasures (baton forget) and "
                "revocations (baton auth).%s",
                registry_applied(f->rebuild.replica.registry),
                f->rebuild.source.look == NULL
                    ? ""
                    : " Another survivor with a higher generation, then last "
                      "term, then last index, loses less (batond doctor). The "
                      "last entries "
                      "here take effect even if they were never acknowledged.");
    report_jobs(&f->rebuild.replica);
}

static void describe_result(const struct founding *f)
{
    const struct config *c = &f->request.config;
    char members[64] = "the nodes that run this command";
    if (!f->request.together) {
        (void)snprintf(members, sizeof members, "only node %u",
                       (uint32_t)c->id);
    }
    report_line("result",
                "A new cluster \"%s\" with %s. All leases end, and each baton "
                "gets a new epoch. The old cluster's nodes can never rejoin "
                "with their data: stop them all first.",
                c->cluster, members);
    if (f->request.restores && !f->request.together && c->members_n > 1) {
        report_line("", "Run this on no other node. To restore all nodes "
                        "instead, give --together on each.");
    }
}

static void describe_key(const struct founding *f)
{
    const struct data_keys *keys = &f->request.config.data_keys;
    char name[DATA_KEY_NAME_BYTES];
    if (keys->n > 0) {
        report_line("data key", "%s", data_key_name(keys->all[0].id, name));
    }
}

static bool confirm(struct founding *f)
{
    char line[64] = "";
    char time[REPORT_TIME_BYTES];
    describe_source(f);
    (void)report_time(report_now_ms(), time);
    report_line("clock", "%.*s. It must be right: new epochs follow from it.",
                (int)strcspn(time, ","), time);
    if (!choose(f)) {
        return false;
    }
    describe_result(f);
    describe_key(f);
    if (f->request.yes) {
        return true;
    }
    if (!isatty(STDIN_FILENO)) {
        return refuse("nothing was changed: give --yes to do this");
    }
    (void)fputs("\nType yes to do this: ", stderr);
    return (fgets(line, sizeof line, stdin) != NULL &&
            strcmp(line, "yes\n") == 0) ||
           refuse("nothing was changed");
}

/* --- the new cluster ------------------------------------------------------ */

static bool write_seed(struct founding *f)
{
    char dir[CONFIG_PATH_BYTES + sizeof SWAP_NEW + 1];
    const struct config *c = &f->request.config;
    const struct seed_founders founders = {
        f->result.members, f->result.founders.n, f->result.terms.agreed,
        f->result.learners};
    const struct rebuild_target to = {.dir = dir,
                                      .keys = &c->data_keys,
                                      .name_id = config_name_id(c),
                                      .self = config_self(c),
                                      .founders = founders,
                                      .now_ms = f->result.terms.wall_ms};
    (void)snprintf(dir, sizeof dir, "%s/" SWAP_NEW, c->data);
    const char *error = rebuild_write(&f->rebuild, &to);
    return error == NULL || refuse("%s; nothing was changed", error);
}

/* Any later recovery must get a higher generation. */
static void wait_for_clock(const struct founding *f)
{
    const uint64_t due_ms = GENERATION_ZERO_MS + f->rebuild.generation;
    for (uint64_t now_ms = report_now_ms();
         now_ms <= due_ms && due_ms - now_ms < WAIT_MS_MAX;
         now_ms = report_now_ms()) {
        (void)poll(NULL, 0, (int)(due_ms - now_ms) + 1);
    }
}

static bool check_written(const struct founding *f, int rc)
{
    return rc == 0 || refuse("%s can't be written: %s", f->dir, strerror(rc));
}

/* Writes the new data beside the old. */
static bool prepare(struct founding *f)
{
    return check_written(f, swap_begin(f->dir_fd)) && write_seed(f);
}

static void discard(const struct founding *f)
{
    if (swap_abandon(f->dir_fd) != 0) {
        (void)refuse("delete %s/" SWAP_UNFINISHED, f->dir);
    }
}

static bool replace(struct founding *f)
{
    store_look_close(&f->look);
    wait_for_clock(f);
    int rc = swap_commit(f->dir_fd);
    rc = rc != 0 ? rc : swap_finish(f->dir_fd, f->old);
    return rc == 0 || refuse("%s can't be written: %s; batond doctor says how "
                             "to continue",
                             f->dir, strerror(rc));
}

static void say_next(const struct founding *f)
{
    (void)printf(
        "\nDone. New epochs and revisions are above %" PRIu64 ".\n\n"
        "1. Add this line to the settings of all nodes, in place of an older "
        "one:\n\n"
        "generation = %" PRIu64 "\n\n"
        "2. Start this node now. Clients that have its address find it by "
        "themselves.\n"
        "3. Start each other node with an empty data directory, and run:\n"
        "     baton member add NODE --peer HOST:PORT --client HOST:PORT "
        "[--http HOST:PORT]\n"
        "     baton member promote NODE\n",
        generation_floor(f->rebuild.generation), f->rebuild.generation);
    if (f->old[0] != '\0') {
        (void)printf("4. Delete %s/%s, which has the old files.\n", f->dir,
                     f->old);
    }
}

static bool found_alone(struct founding *f)
{
    f->result.terms.wall_ms = report_now_ms();
    if (!prepare(f)) {
        discard(f);
        return false;
    }
    return replace(f);
}

/* --- with the other nodes ------------------------------------------------- */

/* Returns true if the node may start again as long as it isn't prepared. One
 * without data could found a cluster. One that joined after the snapshot may be
 * unknown to the others, which then don't wait for it. */
static bool find_members(struct founding *f, struct old_members *out)
{
    const struct rebuild *b = &f->rebuild;
    struct old_members own;
    if (b->source.file >= 0 && is_of_our_name(f, f->snapshot.cluster)) {
        old_members_of_snapshot(&b->source, b->replica.registry, out);
    }
    if (!f->id.initialised ||
        !old_members_of_data(f->dir, &f->id, b->source.keys, &own)) {
        return false;
    }
    const bool known = config_has(&out->config, (raft_id)f->request.config.id);
    (void)old_members_merge(out, &own);
    return known || !old_members_changed(&own);
}

static enum barrier_outcome attempt(struct founding *f,
                                    struct restore_barrier *m)
{
    const bool was_pending = pending_exists(f->dir_fd);
    enum barrier_outcome outcome = BARRIER_ABORTED;
    if (!barrier_agree(m, &f->result)) {
        return outcome;
    }
    f->rebuild.generation = f->result.terms.generation;
    if (prepare(f) &&
        check_written(f, pending_write(f->dir_fd, &f->result.founders))) {
        outcome = barrier_commit(m);
    } else {
        barrier_abort(m);
    }
    if (outcome == BARRIER_ABORTED && !was_pending) {
        (void)check_written(f, pending_remove(f->dir_fd));
    }
    return outcome;
}

static bool found_together(struct founding *f)
{
    char error[BARRIER_ERROR_BYTES];
    struct barrier_options o = {
        .config = &f->request.config,
        .sha256 = f->snapshot.sha256,
        .offer = {f->rebuild.generation, report_now_ms(), 0},
        .earlier = pending_founders(f->dir_fd),
        .without = f->request.without};
    if (!find_members(f, &o.old) &&
        !check_written(f, pending_write(f->dir_fd, &o.earlier))) {
        return false;
    }
    struct restore_barrier *m = barrier_open(&o, error);
    enum barrier_outcome outcome = BARRIER_ABORTED;
    if (m != NULL) {
        do {
            outcome = attempt(f, m);
        } while (outcome == BARRIER_REPEAT);
        barrier_close(m);
    }
    if (outcome == BARRIER_COMMITTED) {
        ASSERT(f->rebuild.generation >= o.offer.generation);
        return replace(f);
    }
    discard(f);
    return refuse(
        "%s; nothing was changed%s", error,
        pending_exists(f->dir_fd)
            ? " in this node's data, but it doesn't start now: " PENDING_ADVICE
            : ": correct that, and run the command again on all nodes");
}

static void finish_together(struct founding *f)
{
    const uint64_t generation = f->rebuild.generation;
    (void)printf("\nDone. New epochs and revisions are above %" PRIu64 ".\n\n",
                 generation_floor(generation));
    if (settings_line_write(&f->line, generation)) {
        (void)printf("%s now has this line:", f->line.path);
    } else {
        (void)printf("Add this line to the node's settings, in place of an "
                     "older one:");
    }
    (void)printf("\n\ngeneration = %" PRIu64 "\n\nStart this node now.\n",
                 generation);
    if (f->old[0] != '\0') {
        (void)printf("When the cluster works, delete %s/%s, which has the old "
                     "files.\n",
                     f->dir, f->old);
    }
}

int recovery_found(const struct settings_source *source)
{
    static struct founding f;
    const enum settings_result read = recovery_request_read(&f.request, source);
    if (read != SETTINGS_RUN) {
        return read == SETTINGS_DONE ? 0 : RECOVERY_USAGE;
    }
    f.dir = f.request.config.data;
    f.rebuild.source.file = -1;
    f.rebuild.source.keys = &f.request.config.data_keys;
    f.rebuild.replica.capacity_percent =
        (uint32_t)f.request.config.capacity_percent;
    if (f.request.together) {
        settings_line_open(&f.line, &f.request.config);
    }
    /* The clock is read again after the question, which may take long. */
    const bool done =
        load(&f) && confirm(&f) && choose(&f) &&
        (f.request.together ? found_together(&f) : found_alone(&f));
    if (done && f.request.together) {
        finish_together(&f);
    } else if (done) {
        say_next(&f);
    }
    replica_fini(&f.rebuild.replica);
    store_look_close(&f.look);
    if (f.request.together) {
        (void)fflush(NULL);
        _exit(done ? 0 : 1); /* see barrier_open() */
    }
    return done ? 0 : 1;
}
