#include "node/recovery/recovery.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "domain/generation.h"
#include "host/settings/dry_run.h"
#include "node/recovery/pending.h"
#include "node/recovery/swap.h"
#include "store/store_identity.h"

bool recovery_is_verb(const char *word)
{
    return strcmp(word, "doctor") == 0 || strcmp(word, "recover") == 0 ||
           strcmp(word, "restore") == 0;
}

int recovery_run(const struct settings_source *source)
{
    const struct settings_source rest = {source->argc - 1, source->argv + 1,
                                         source->environment};
    return strcmp(rest.argv[0], "doctor") == 0 ? recovery_doctor(&rest)
                                               : recovery_found(&rest);
}

/* --- a start -------------------------------------------------------------- */

static bool finish_swap(const struct config *c, int dir_fd, char *error,
                        size_t error_bytes)
{
    char old[SWAP_OLD_BYTES];
    uint64_t pid = 0;
    int rc = 0;
    const int lock_fd = store_lock(dir_fd, &pid, &rc);
    if (lock_fd >= 0) {
        rc = swap_finish(dir_fd, old);
        (void)close(lock_fd);
    }
    if (lock_fd < 0 || rc != 0) {
        (void)snprintf(error, error_bytes,
                       "%s: a recovery can't be finished (%s); correct that, "
                       "and start the node again",
                       c->data, rc != 0 ? strerror(rc) : "it is still running");
        return false;
    }
    log_write(LOG_WARN, "recovery_finished data=%s", c->data);
    return true;
}

/* The store knows clusters only by number, so messages with names are here. */
static bool take_cluster(struct config *c, uint64_t found, char *error,
                         size_t error_bytes)
{
    const uint64_t generation = found - config_name_id(c);
    if (generation <= GENERATION_MAX && generation >= c->generation) {
        if (generation > c->generation) {
            log_write(LOG_WARN,
                      "generation_taken generation=%" PRIu64
                      " action=\"add generation = %" PRIu64
                      " to the settings of all nodes\"",
                      generation, generation);
        }
        config_set_generation(c, generation);
        return true;
    }
    if (generation < c->generation) {
        (void)snprintf(error, error_bytes,
                       "%s: is of generation %" PRIu64 ", from before the "
                       "recovery that made generation %" PRIu64 "; move its "
                       "files away, start this node empty, and add it with "
                       "baton member add",
                       c->data, generation, c->generation);
        return false;
    }
    if (c->generation == 0 && config_take_older_cluster(c, found)) {
        log_write(LOG_WARN,
                  "cluster_respelled cluster=%s cluster_id=%" PRIu64
                  " reason=\"it was founded under another spelling of its "
                  "name, and keeps that number\"",
                  c->cluster, c->cluster_id);
        return true;
    }
    (void)snprintf(error, error_bytes,
                   "%s: belongs to another cluster than \"%s\" (numbers made "
                   "from the names: %" PRIu64 " there, %" PRIu64
                   " for this name); give this node its own directory, or the "
                   "name that it had",
                   c->data, c->cluster, found, c->cluster_id);
    return false;
}

bool recovery_check_start(struct config *c, char *error, size_t error_bytes)
{
    struct store_identity id;
    char name[256];
    int failed = 0;
    const int fd = open(c->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return true; /* the store makes it, or reports the problem */
    }
    if (swap_is_pending(fd) && dry_run_is_on()) {
        (void)close(fd);
        log_write(LOG_WARN,
                  "recovery_pending data=%s why=\"the next start finishes it, "
                  "so the directory can't be judged yet\"",
                  c->data);
        c->data[0] = '\0';
        return true;
    }
    bool good = !swap_is_pending(fd) || finish_swap(c, fd, error, error_bytes);
    if (good && pending_exists(fd)) {
        (void)snprintf(error, error_bytes,
                       "%s: a restore of all nodes is unfinished here; unless "
                       "it still runs, " PENDING_ADVICE,
                       c->data);
        good = false;
    }
    if (good && store_identity_find(fd, &id, name, sizeof name, &failed) ==
                    STORE_FOUND_IDENTITY) {
        good = take_cluster(c, id.cluster, error, error_bytes);
    }
    (void)close(fd);
    return good;
}
