/* store_lab.h - a store in a directory of its own, for tests. Functions fill it
 * with entries whose content depends on their index, wait for events, and
 * reduce its state to one number. */
#ifndef TESTS_UNIT_STORE_STORE_LAB_H
#define TESTS_UNIT_STORE_STORE_LAB_H

#include <pthread.h>

#include "host/cipher/data_keys.h"
#include "store/store.h"

struct lab {
    char dir[128];
    struct store_options options;
    struct store *s;
    struct store_boot boot;
    char error[512];
    raft_term term;
    raft_index last;
    uint64_t chain;
    uint64_t stored; /* highest reported batch */
    bool failed;
    struct store_event failure;
    pthread_mutex_t lock;
    pthread_cond_t woken;
    uint64_t wakes;
};

/* Creates an empty directory under TMPDIR, and options for a store of node 1 in
 * cluster 7. */
void lab_init(struct lab *lab);
/* Removes the directory with its content. */
void lab_fini(struct lab *lab);

/* The same, after closing the store if it is open. */
void lab_end(struct lab *lab);

/* Opens the store and finds the end of its log. Returns false with a reason in
 * lab->error. */
bool lab_open(struct lab *lab);
bool lab_close(struct lab *lab);
/* Open or close the store. A failure ends the test. */
void lab_must_open(struct lab *lab);
void lab_must_close(struct lab *lab);
void lab_reopen(struct lab *lab);

/* For cmocka. The first two make *state a new lab, with a closed or an open
 * store. The last one ends the lab in *state. */
int lab_setup(void **state);
int lab_setup_open(void **state);
int lab_teardown(void **state);

/* Returns a file of keys with one for each letter; '-' is `none`. Valid until
 * the next call. */
const struct data_keys *lab_keys(const char *letters);

/* Returns the path of a file in the directory, valid until the next call. */
const char *lab_path(const struct lab *lab, const char *name);

/* Returns n bytes that depend on `index`, valid until the next call. n may be
 * up to LAB_DATA_MAX. */
#define LAB_DATA_MAX 400000
struct bytes lab_data(raft_index index, size_t n);
struct bytes lab_text(const char *text);

/* Adds the next entry to the open batch. */
void lab_append(struct lab *lab, size_t n);
/* Truncates the log, so that the next entry is `from`. `chain_before` is the
 * hash of the entry before it. */
void lab_truncate(struct lab *lab, raft_index from, uint64_t chain_before);
struct store_checkpoint lab_checkpoint(raft_index index, raft_term term,
                                       uint64_t chain);

/* Waits for the next event other than STORED. */
void lab_event(struct lab *lab, struct store_event *out);
/* Waits until the batch is stored. Returns false if the store failed. */
bool lab_wait(struct lab *lab, uint64_t batch);
/* Commits and waits. A failure ends the test. */
uint64_t lab_commit(struct lab *lab);
/* Commits and waits. Returns false if the store failed. */
bool lab_try_commit(struct lab *lab);

/* Returns a hash of everything that a reader can see: boot data, log, rows,
 * events and incoming snapshot. */
uint64_t lab_fingerprint(struct lab *lab);

/* Fixed work that uses every operation: batches 1 to LAB_WORK_BATCHES, in this
 * order, on an empty directory. lab_work() adds the operations of one of them
 * to the open batch. */
#define LAB_WORK_BATCHES 16
void lab_work(struct lab *lab, uint32_t batch);

#endif
