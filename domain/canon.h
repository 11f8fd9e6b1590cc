/* canon.h - the canonical form of a name, so that names which look the same are
 * the same. docs/reference/names.md has the rules.
 *
 *     "cafe" U+0301 " "  --blanks, accents-->  "caf" U+00E9
 *     "job" U+200B "s"   --invisible-------->  refused: which character, where
 *
 * Invisible characters stay where they count: U+200C and U+200D in Persian,
 * Arabic and Indic names and within emoji, the letters in the flags of England,
 * Scotland and Wales, and Mongolian's vowel separator and variants. All others
 * come along with copied text and are refused, as are direction marks and
 * overrides (U+200E, U+202E, U+2066, ...).
 *
 * Each program applies it where a name comes in. So the log, the rows and all
 * maps hold only canonical names. The canonical form of a canonical name is the
 * name itself, in every locale. The Unicode tables are libunistring's, and
 * later versions can differ. So replicas never compute the form while they
 * apply an entry.
 *
 * A cluster's name keeps the spelling from its bootstrap, and a browser sees
 * its own device name in the original spelling. An HTTP path can't contain
 * control characters, even before or after a name. */
#ifndef DOMAIN_CANON_H
#define DOMAIN_CANON_H

#include "util/base.h"

/* Space for a form of up to n - 1 bytes and its NUL. */
struct canon_buffer {
    uint8_t *data;
    size_t n;
};

#define CANON_MALFORMED UINT32_MAX

struct canon_fault {
    /* the refused character; CANON_MALFORMED: not UTF-8; 0: the name is empty
     * or too long */
    uint32_t point;
    uint32_t at; /* position of its first byte, from 1; 0: unknown */
};

/* Returns the canonical form of a namespace's, group's, device's or tab's name:
 * `in` itself if it is canonical, else a copy in `room`. Returns no data if the
 * name is refused; *out_fault says why. The result passes utf8_is_name(). */
MUST_USE struct bytes canon_name(struct bytes in, struct canon_buffer room,
                                 struct canon_fault *out_fault);

/* True for nearly every name: certainly canonical. False means nothing. */
bool canon_is_plain(struct bytes in);

/* Like canon_name(), for a label or a key: it may be empty and contain '/'. */
MUST_USE struct bytes canon_text(struct bytes in, struct canon_buffer room,
                                 struct canon_fault *out_fault);

/* Convert a fault to and from the detail of a refusal (domain/status.h). */
int64_t canon_fault_detail(struct canon_fault fault);
struct canon_fault canon_fault_of(int64_t detail);

/* Describes the fault, such as "U+200B ZERO WIDTH SPACE at byte 4"; empty if it
 * isn't about a character. Returns the length; `out` needs
 * CANON_FAULT_BYTES. */
#define CANON_FAULT_BYTES 160
size_t canon_fault_text(struct canon_fault fault, char *out, size_t out_bytes);

#endif
