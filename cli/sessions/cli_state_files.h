/* cli_state_files.h - the files through which the commands of `baton elect
 * --partitions` get and leave their states: one for each partition, in a folder
 * that only this user can enter. */
#ifndef CLI_SESSIONS_CLI_STATE_FILES_H
#define CLI_SESSIONS_CLI_STATE_FILES_H

#include <limits.h>

#include "util/base.h"

struct state_files {
    char folder[PATH_MAX - 32];
    char path[PATH_MAX]; /* the last result of state_files_path() */
};

/* Makes the folder. False: see errno. */
MUST_USE bool state_files_open(struct state_files *f);
/* Removes it, with all files in it. */
void state_files_close(struct state_files *f);

/* The result is valid until the next call on `f`. */
const char *state_files_path(struct state_files *f, const char *name);
/* Replaces a file. False: see errno. */
MUST_USE bool state_files_write(struct state_files *f, const char *name,
                                struct bytes state);
/* Returns the number of bytes read; 0 if the file is missing. */
size_t state_files_read(struct state_files *f, const char *name, uint8_t *out,
                        size_t out_max);
/* True if a command has made the file empty. A file that began empty doesn't
 * count: its state may only have failed to arrive, or be another run's. */
bool state_files_emptied(struct state_files *f, const char *name);

#endif
