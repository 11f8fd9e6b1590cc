/* setup_file.h - writes the files of `baton init`, `cert` and `context`. They
 * may be secret, so new ones are for their owner only.
 *
 * The first failure is kept in `struct setup`, and all later calls then do
 * nothing. So a caller checks once, by setup_end(). */
#ifndef CLI_SETUP_SETUP_FILE_H
#define CLI_SETUP_SETUP_FILE_H

#include <limits.h>

#include "cli/cli.h"
#include "host/settings/file.h"

struct setup {
    bool failed;
    char error[PATH_MAX + 512];
};

struct setup_path {
    char text[PATH_MAX];
};

/* Records a failure, unless there is one already. */
void setup_fail(struct setup *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Reports a failure. Returns the exit code. */
int setup_end(const struct setup *s, const struct cli *c);

/* Returns FOLDER/NAME. */
struct setup_path setup_join(struct setup *s, const char *folder,
                             const char *name);
/* True also for a broken link. */
bool setup_exists(const char *path);
/* Fails if it exists. */
void setup_make_folder(struct setup *s, const char *path);
/* Makes a hidden draft of DIR/NAME, which must not exist. Fill it, and rename
 * it: an interruption then leaves no half of a folder. */
struct setup_path setup_begin_folder(struct setup *s, const char *dir,
                                     const char *name);
/* The new name survives a power cut. */
void setup_rename(struct setup *s, const char *from, const char *to);
/* True if both files can be read, and have the same text. */
bool setup_same(const char *first, const char *second);
/* After a failure, the text is NULL. Free it with file_free(). */
struct file_text setup_read(struct setup *s, const char *path);
/* Fails if it exists. */
void setup_create(struct setup *s, const char *path, const char *text);
/* A reader sees the old file or the new one, with the old owner and mode. */
void setup_replace(struct setup *s, const char *path, const char *text);
/* The same, unless the file has that text. True: it has changed. */
bool setup_update(struct setup *s, const char *path, const char *text);

/* Collects a text in memory. */
struct setup_text {
    FILE *to;
    struct file_text all; /* complete after setup_text_end() */
};
void setup_text_begin(struct setup_text *t);
void setup_put(struct setup_text *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns the text. Free t->all with file_free(). */
const char *setup_text_end(struct setup_text *t);

#endif
