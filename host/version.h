/* version.h - which build a program is.
 *
 * The release is the macro BATON_VERSION, from site_scons/version.py. The
 * commit isn't compiled in. The build writes it into each program when it
 * copies that to bin/, so that a new commit compiles and links nothing. */
#ifndef HOST_VERSION_H
#define HOST_VERSION_H

/* Returns one word: "1a2b3c4d5e6f" (the commit), "1a2b3c4d5e6f-dirty",
 * "source-HASH" outside git, or "unknown" in a program that wasn't copied. */
const char *version_build(void);

/* Answers --version: "batond 0.6.0 build 1a2b3c4d5e6f". */
void version_print(const char *program);

#endif
