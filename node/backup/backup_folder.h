/* backup_folder.h - a node's files in backup-dir.
 *
 *     shop-node2-000041-20270131T031245Z.snap    complete and verified
 *     shop-node2.part                            being written
 *
 * The serial number orders them, because a clock may jump and a revision may
 * start again. Files with any other name are never touched, so nodes and
 * clusters can share a folder. All calls may block. Those that return an int
 * return 0 or errno. */
#ifndef NODE_BACKUP_BACKUP_FOLDER_H
#define NODE_BACKUP_BACKUP_FOLDER_H

#include "node/daemon/config.h"

#define BACKUP_PREFIX_BYTES 80

struct backup_file {
    uint64_t serial;
    char name[NODE_BACKUP_NAME_BYTES];
};

struct backup_folder {
    int fd;
    bool beside_data; /* on the same file system */
    char prefix[BACKUP_PREFIX_BYTES];
    char part[BACKUP_PREFIX_BYTES + sizeof ".part"];
    struct backup_file *files; /* oldest first; owned */
    size_t files_n;
};

/* Lists the node's files, and deletes a part that a crash has left. Call
 * backup_folder_close() also after a failure. */
MUST_USE int backup_folder_open(struct backup_folder *f,
                                const struct config *c);
void backup_folder_close(struct backup_folder *f);

/* False if more bytes would take the space that the node's own data needs. */
bool backup_folder_has_space(const struct backup_folder *f);
/* Returns the descriptor of an empty part, or -1 with errno. */
int backup_folder_begin(const struct backup_folder *f);
void backup_folder_abandon(const struct backup_folder *f);
/* Gives the part its name, durably. It isn't added to `files`. */
MUST_USE int backup_folder_commit(const struct backup_folder *f,
                                  uint64_t saved_ms,
                                  char out_name[NODE_BACKUP_NAME_BYTES]);
/* Deletes all of `files` but the newest `keep_n`. */
MUST_USE int backup_folder_trim(const struct backup_folder *f, size_t keep_n);

#endif
