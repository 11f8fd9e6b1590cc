/* store_identity.h - the identity file, which says whose directory this is, and
 * the directory's lock.
 *
 *     baton-identity 2
 *     cluster 42
 *     node 1
 *     incarnation 11400714819323198485
 *     boot 7
 *     own 4354685564936845355
 *     before 1099511628211
 *     before-boot 6
 *     initialised yes
 *     checksum 9ae16a3b2f90404f
 *
 * LMDB accepts an empty file as a new database, and another node's without a
 * complaint. This file detects both. It is always replaced as a whole: written
 * under another name, synced, renamed, the directory synced. `initialised` is
 * "no" until the database is on disk. A directory left in that state never
 * acknowledged anything, and its database is created again.
 *
 * The checksum is XXH3 (64 bits, seed 0) over the lines before it. A file
 * that differs in any byte from this form counts as damaged. `boot` counts
 * the starts, and is on disk before the node sends anything. `own`, `before`
 * and `before-boot` are those of the Hello (domain/lineage.h).
 *
 * A start writes its `boot` to the database first, and then to this file. So
 * the database's `boot` must equal the file's or exceed it by one; otherwise
 * one of the two is an older copy. If the database is ahead, the last start
 * stopped before it stored anything, so the journal isn't compared with the
 * database. */
#ifndef STORE_STORE_IDENTITY_H
#define STORE_STORE_IDENTITY_H

#include "domain/lineage.h"
#include "raft/types.h"

#define STORE_FILE_IDENTITY "identity"
#define STORE_FILE_ASIDE    "identity.new"
#define STORE_FILE_LOCK     "lock"
#define STORE_FILE_RESERVE  "reserve"
#define STORE_FILE_DATA     "data.mdb"
#define STORE_FILE_COPY     "data.new"
#define STORE_FILE_READERS  "lock.mdb"
#define STORE_FILE_JOURNAL  "journal"
#define STORE_FILE_SEAL     "seal"
#define STORE_FILE_PENDING  "restore.pending" /* node/recovery/pending.h */

struct store_identity {
    uint64_t cluster;
    raft_id node;
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    bool initialised;
};

enum store_found {
    STORE_FOUND_IDENTITY,
    STORE_FOUND_NOTHING, /* no identity, and only files that may be there */
    STORE_FOUND_FOREIGN, /* no identity, but foreign files or a database */
    STORE_FOUND_DAMAGED,
    STORE_FOUND_ERROR, /* errno in *out_errno */
};

/* Reads the identity without changing the directory. If FOREIGN, *out_name is
 * one of the foreign files. */
enum store_found store_identity_find(int dir_fd, struct store_identity *out,
                                     char *out_name, size_t name_bytes,
                                     int *out_errno);

/* Replaces the file and syncs it. Returns 0 or errno. */
MUST_USE int store_identity_write(int dir_fd, const struct store_identity *id);

/* Locks the directory until the returned descriptor is closed, and writes our
 * pid into the lock file. Returns -1 if another process holds the lock
 * (*out_pid, 0 if unknown) or an error occurred (*out_errno). */
int store_lock(int dir_fd, uint64_t *out_pid, int *out_errno);

/* Draws 64 random bits. Returns 0 or errno. */
MUST_USE int store_random(uint64_t *out);

#endif
