#include "node/daemon/joined_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

void joined_file_start(struct joined_file *j, const struct config *c,
                       const struct store_boot *boot)
{
    *j = (struct joined_file){c, c->joined_file[0] != 0 && c->join == 0};
    if (c->has_joined && boot->last.index == 0) {
        log_write(
            LOG_WARN,
            "data_missing why=\"%s says that the node has been in a "
            "cluster\" action=\"mount its disk, or run baton member "
            "replace %u. To give that cluster up and found another, empty "
            "this file on all nodes, and restart them\"",
            c->joined_file, (uint32_t)c->id);
    }
}

/* Each founder writes the first entry itself, so only a later one proves a
 * cluster. There is no sync, which would stall the loop: the system stores the
 * file within half a minute, and each start with data repeats a lost write. */
void joined_file_look(struct joined_file *j, struct node *n)
{
    const struct config *c = j->config;
    if (!j->due || raft_commit(node_raft(n)) <= 1) {
        return;
    }
    j->due = false;
    const int fd = open(c->joined_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || dprintf(fd, "Node %u has been in the cluster %s.\n",
                          (uint32_t)c->id, c->cluster) < 0) {
        log_write(LOG_WARN,
                  "joined_file_unusable path=\"%s\" reason=\"%s\" "
                  "action=\"set join = 1 for this node\"",
                  c->joined_file, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}
