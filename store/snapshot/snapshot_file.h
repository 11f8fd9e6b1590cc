/* snapshot_file.h - writes and reads the file of `baton snapshot save`.
 *
 *     "baton-snapshot 1\n"
 *     frames of SnapshotPart:  head, rows ..., batches ..., timeline ..., end
 *     the SHA-256 of all that
 *
 * With a key, the first line is "baton-snapshot 2\n". The label of
 * host/cipher/cipher.h follows it, and the label's XXH3: damage there must not
 * look like another key. Each frame's body is then encrypted, with the frame's
 * offset in the file as its place. The SHA-256 covers the bytes as written.
 *
 * The reader checks the order of parts, keys and revisions as it goes, the
 * state hash after the rows, and the SHA-256 at the end. So trust no part
 * before one walk has reached the end. No struct owns its descriptor. */
#ifndef STORE_SNAPSHOT_SNAPSHOT_FILE_H
#define STORE_SNAPSHOT_SNAPSHOT_FILE_H

#include "host/cipher/cipher.h"
#include "proto/codec.h"

#define SNAPSHOT_DIGEST_BYTES 32
#define SNAPSHOT_KEY_BYTES    512
#define SNAPSHOT_ERROR_BYTES  DATA_KEYS_WHY_BYTES

struct snapshot_file {
    int fd;
    /* The first key encrypts a new file, and any key opens one. May be NULL. */
    const struct data_keys *keys;
};

struct snapshot_writer {
    int fd;
    uint64_t offset;
    void *digest;
    struct cipher *cipher; /* NULL: the file isn't encrypted */
    int error;             /* errno of the first failure */
};

/* Empties the file and begins it. Later calls do nothing after a failure. */
void snapshot_write_begin(struct snapshot_writer *w, struct snapshot_file file);
void snapshot_write(struct snapshot_writer *w, const Pb__SnapshotPart *part);
/* Appends the SHA-256, syncs the file, and frees the writer. Returns 0 or the
 * errno of the first failure. */
MUST_USE int snapshot_write_end(struct snapshot_writer *w);
/* Frees a writer that may not have ended. */
void snapshot_writer_fini(struct snapshot_writer *w);

/* What a file holds. */
struct snapshot_summary {
    uint64_t cluster;
    char cluster_name[NAME_BYTES_MAX + 1]; /* "": an older node saved it */
    uint32_t node;
    uint64_t revision;
    uint64_t state_hash;
    uint64_t saved_ms;
    bool stale;
    uint64_t rows_n;
    uint64_t events_n;
    uint64_t events_from;
    uint64_t timeline_from; /* these two are as in SnapshotEnd */
    uint64_t timeline_from_ms;
    uint64_t bytes;
    uint64_t key; /* its id, or DATA_KEY_NONE */
    char sha256[2 * SNAPSHOT_DIGEST_BYTES + 1];
};

/* Called for each part, which is valid during the call. False ends the walk. */
typedef bool snapshot_visit(void *arg, const Pb__SnapshotPart *part);

/* Reads the whole file from its beginning; `visit` may be NULL. Returns false
 * if the file isn't sound or its key is missing, with a phrase in `error`, or
 * if `visit` did, with an empty one. */
MUST_USE bool snapshot_walk(struct snapshot_file file, snapshot_visit *visit,
                            void *arg, struct snapshot_summary *out,
                            char error[SNAPSHOT_ERROR_BYTES]);
/* The same for a pipe, from where it is. Each byte also goes to the file
 * `copy`, unless that is -1. */
MUST_USE bool snapshot_walk_stream(struct snapshot_file pipe, int copy,
                                   struct snapshot_summary *out,
                                   char error[SNAPSHOT_ERROR_BYTES]);

#endif
