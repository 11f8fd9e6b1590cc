/* datadriven.h - tests as text: a command, a line of four dashes, and the whole
 * expected output.
 *
 *     # A comment.
 *     propose node=1 n=2
 *     <more lines: the command's input>
 *     ----
 *     1>2 APPEND ...
 *
 * The output ends at an empty line. Output that contains empty lines is between
 * two pairs of ---- lines. A command is a verb, followed by words, key=value or
 * key=(a,b,c).
 *
 * A runner implements one function and calls datadriven_main(), which compares
 * the actual output with the expected one and prints the difference. With
 * --rewrite, it writes the actual output into the file and keeps comments and
 * layout.
 *
 * The format follows the datadriven tests of etcd-io/raft and CockroachDB. */
#ifndef TESTS_SCRIPT_DATADRIVEN_H
#define TESTS_SCRIPT_DATADRIVEN_H

#include <stdint.h>
#include <stdio.h>

#define DATADRIVEN_WORDS_MAX 64

struct datadriven_word {
    const char *key;   /* "" for a plain word */
    const char *value; /* without parentheses */
};

/* One command, valid during the call of run(). */
struct datadriven_command {
    const char *file;
    unsigned line;
    const char *verb;
    struct datadriven_word words[DATADRIVEN_WORDS_MAX];
    unsigned words_n;
    /* lines between the command and ----, with their newlines, or "" */
    const char *input;
};

struct datadriven_runner {
    /* called before each file; run() and end() get its result as `state` */
    void *(*begin)(void *arg);
    void (*run)(void *state, const struct datadriven_command *command,
                FILE *output);
    void (*end)(void *state);
    void *arg;
};

/* Runs the files in argv and handles --rewrite. Returns the exit code: 0 if all
 * output was as expected or was rewritten, 1 if some wasn't, 2 for a malformed
 * file. */
int datadriven_main(int argc, char **argv,
                    const struct datadriven_runner *runner);

/* Returns the value of key=value, or NULL. */
const char *datadriven_value(const struct datadriven_command *command,
                             const char *key);
/* Returns the number of key=N, or `otherwise` without such a word. If the value
 * isn't a number, ends the process with file and line. */
uint64_t datadriven_number(const struct datadriven_command *command,
                           const char *key, uint64_t otherwise);
/* Returns plain word number i, or NULL. */
const char *datadriven_plain(const struct datadriven_command *command,
                             unsigned i);
/* Returns true if the command has this plain word. */
bool datadriven_has(const struct datadriven_command *command, const char *word);
/* Splits "1,2,3" into `out`, which has room for `max` numbers. Returns their
 * number. Ends the process if the text is no such list. */
unsigned datadriven_list(const struct datadriven_command *command,
                         const char *text, uint64_t *out, unsigned max);
/* Prints file, line and message to stderr and exits with 2. */
[[noreturn]] void datadriven_fail(const struct datadriven_command *command,
                                  const char *message);

#endif
