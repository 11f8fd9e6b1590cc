/* disk_fault.h - a disk that fails at a chosen call.
 *
 * A program that links disk_fault.c replaces pwrite(), write(), writev(),
 * pwritev(), fdatasync(), fsync(), ftruncate(), open(), openat(), renameat(),
 * unlinkat() and posix_fallocate(). liblmdb uses them too, because the dynamic
 * linker prefers the program's symbols to libc's. Calls on files of the watched
 * directory are counted, and the fault happens at the Nth one. All other calls
 * go straight to the kernel.
 *
 * With a journal, writes to the database and to the identity file are also
 * recorded, in memory shared with a parent process. power_loss.h rebuilds from
 * it what a disk may hold after a power loss. */
#ifndef TESTS_FAULT_DISK_FAULT_H
#define TESTS_FAULT_DISK_FAULT_H

#include "util/base.h"

enum disk_fault_kind {
    DISK_FAULT_NONE = 0,
    DISK_FAULT_CUT,   /* ends the process with _exit(DISK_FAULT_EXIT) */
    DISK_FAULT_ERROR, /* the call fails */
    DISK_FAULT_STALL, /* the call waits for disk_fault_release() */
};

#define DISK_FAULT_EXIT 77

struct disk_fault_plan {
    enum disk_fault_kind kind;
    uint64_t at; /* number of the call, from 1; 0: never */
    int error;   /* ERROR: errno */
    bool sticky; /* ERROR: this call and all later ones fail */
    bool half;   /* CUT, ERROR: half of a write is done first */
    bool syncs;  /* count only fdatasync() and fsync() */
    bool lazy;   /* syncs of files don't reach the real disk, to save time */
};

/* Watches the directory and restarts the count at 1. With dir == NULL, no call
 * is watched. */
void disk_fault_set(const char *dir, const struct disk_fault_plan *plan);

/* Returns the number of calls counted since disk_fault_set(). */
uint64_t disk_fault_calls(void);

/* Waits until a call stalls. disk_fault_release() lets it and all later calls
 * continue. */
void disk_fault_wait_stalled(void);
void disk_fault_release(void);

enum disk_op_type {
    DISK_OP_WRITE = 1,
    DISK_OP_SYNC,
    DISK_OP_TRUNCATE,
    DISK_OP_CREATE,
    DISK_OP_RENAME,
    DISK_OP_SYNC_DIR,
};

enum disk_file {
    DISK_FILE_OTHER = 0,
    DISK_FILE_DATA,     /* data.mdb */
    DISK_FILE_JOURNAL,  /* journal */
    DISK_FILE_ASIDE,    /* identity.new */
    DISK_FILE_IDENTITY, /* identity */
    DISK_FILE_DIR,
    DISK_FILE_COPY,     /* data.new */
    DISK_FILE_REPLACED, /* data.mdb, after that has taken its name */
};

struct disk_op {
    enum disk_op_type type;
    enum disk_file file;
    uint64_t offset; /* TRUNCATE: new size */
    uint64_t n;
    bool done;    /* the call returned */
    bool durable; /* WRITE through O_DSYNC */
    size_t bytes; /* offset of the written bytes in `pool` */
};

#define DISK_JOURNAL_OPS  4096
#define DISK_JOURNAL_POOL ((size_t)16 << 20)

struct disk_journal {
    uint32_t ops_n;
    size_t pool_n;
    bool full;
    struct disk_op ops[DISK_JOURNAL_OPS];
    uint8_t pool[DISK_JOURNAL_POOL];
};

/* Records into *journal from now on. NULL stops it. */
void disk_fault_journal(struct disk_journal *journal);

#endif
