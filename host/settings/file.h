/* file.h - reads text files that people write: settings, policies, keys,
 * secrets, scenarios, standard input.
 *
 *    path --file_read()--> plain text (util/text/text.h), or what is wrong,
 * with file and line
 *
 * All programs read their text files here, so the same file formats work
 * everywhere. A file above its limit is refused, never cut. Pipes and
 * /dev/stdin work, too. */
#ifndef HOST_SETTINGS_FILE_H
#define HOST_SETTINGS_FILE_H

#include "util/base.h"

/* The kind of a file, for messages, and its limit: "a policy", 1 MiB. */
struct file_limit {
    const char *what;
    size_t bytes_max;
};

/* The caller owns it and frees it with file_free(). */
struct file_text {
    char *text; /* followed by a NUL, which `n` doesn't count */
    size_t n;
    size_t room; /* size of the memory, which is wiped at the end */
};

struct file_error {
    char *text;
    size_t bytes;
};

/* Reads all of `path`, or of standard input if it is NULL. The result is UTF-8,
 * and each line ends with \n. On failure returns false and a message in `error`
 * that begins with the path, and the line if known; there is nothing to
 * free. */
MUST_USE bool file_read(const char *path, struct file_limit limit,
                        struct file_text *out, struct file_error error);

/* Like file_read(), but the bytes stay as they are, and no NUL follows. */
MUST_USE bool file_read_bytes(const char *path, struct file_limit limit,
                              struct file_text *out, struct file_error error);

/* Like file_read(), for a secret: removes spaces and line ends around it. From
 * random bytes, which aren't text, it only removes line ends at the end. */
MUST_USE bool file_read_secret(const char *path, struct file_limit limit,
                               struct file_text *out, struct file_error error);

/* Reads a secret as version 0.1.0 does: unchanged but for line ends at the
 * end. */
MUST_USE bool file_read_secret_0_1(const char *path, struct file_limit limit,
                                   struct file_text *out,
                                   struct file_error error);

/* Returns the part between quotes, which `jq` without -r adds, or all of it if
 * there are none. A view of `t`. */
struct bytes file_within_quotes(const struct file_text *t);

/* Returns a value that changes when the file is rewritten or replaced; 0: it
 * doesn't exist. */
uint64_t file_stamp(const char *path);

/* Wipes and frees the text, which may be secret. Accepts zeroed memory. */
void file_free(struct file_text *t);

#endif
