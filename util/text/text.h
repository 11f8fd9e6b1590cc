/* text.h - reads text files as people save them.
 *
 *    in the file                                    in the result
 *    byte order marks; UTF-16 with or without one   UTF-8
 *    \r\n, \r, U+2028, U+2029                       \n
 *    no-break and other Unicode spaces              a space
 *    invisible characters (U+200B, U+202A, ...)     nothing
 *    spaces at the end of a line                    nothing
 *    a last line without its end                    \n is added
 *
 * Other encodings and control characters are refused. Lines keep their numbers,
 * so a parser's messages name the right one. Pure; owns nothing. */
#ifndef UTIL_TEXT_TEXT_H
#define UTIL_TEXT_TEXT_H

#include "util/base.h"

/* Space for the result from n bytes, including its NUL. */
#define TEXT_ROOM(n) ((n) + (n) / 2 + 2)

#define TEXT_REASON_BYTES 160

/* The first place that isn't text. Lines and columns count from 1, columns in
 * characters. */
struct text_wrong {
    size_t line;
    size_t column;
    char reason[TEXT_REASON_BYTES]; /* "byte 0xe9 isn't UTF-8: ..." */
};

enum text_form {
    TEXT_STRICT,
    /* comments (lines that begin with # or ;) may be in any encoding */
    TEXT_COMMENTED,
};

/* `out` has TEXT_ROOM(in.n) bytes. The result ends with a NUL, which *out_n
 * doesn't count. On failure it returns false and sets `wrong`; `out` is
 * undefined. */
MUST_USE bool text_plain(struct bytes in, enum text_form form, char *out,
                         size_t *out_n, struct text_wrong *wrong);

#endif
