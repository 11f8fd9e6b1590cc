/* store_peek.c - finds the key of a database that another process may be
 * writing.
 *
 * It takes none of LMDB's locks, because that would write a file. So the writer
 * may reuse a page under the reader, and LMDB may crash on such a page as on a
 * damaged one. A child process therefore reads. The label has a checksum, so
 * the child tells the right one or none. */
#include "store/store_inner.h"

#include <errno.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define READ_S_MAX 10u /* damaged pages may form a circle */

[[noreturn]] static void tell_label(struct store *s, int to)
{
    const unsigned flags = MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS;
    struct cipher_label label;
    MDB_txn *txn = NULL;
    /* A crash leaves no message, and no core file with the keys. */
    (void)close(STDERR_FILENO);
    (void)prctl(PR_SET_DUMPABLE, 0);
    (void)alarm(READ_S_MAX);
    const bool told = mdb_env_create(&s->env) == 0 &&
                      mdb_env_set_maxdbs(s->env, 1) == 0 &&
                      mdb_env_open(s->env, s->dir, flags, 0) == 0 &&
                      mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) == 0 &&
                      mdb_dbi_open(txn, "meta", 0, &s->db.meta) == 0 &&
                      store_cipher_label(s, txn, &label) == 0 &&
                      write(to, &label, sizeof label) == (ssize_t)sizeof label;
    _exit(told ? 0 : 1);
}

/* False: the database has no key, or can't be read. */
static bool peek(struct store *s, struct cipher_label *out)
{
    int ends[2];
    ssize_t n = 0;
    if (pipe(ends) != 0) {
        return false;
    }
    const pid_t child = fork();
    if (child == 0) {
        tell_label(s, ends[1]);
    }
    (void)close(ends[1]);
    do {
        n = read(ends[0], out, sizeof *out);
    } while (n < 0 && errno == EINTR);
    (void)close(ends[0]);
    if (child > 0) {
        (void)waitpid(child, NULL, 0);
    }
    return n == (ssize_t)sizeof *out;
}

bool store_peek_key(struct store *s, char *error, size_t error_bytes)
{
    struct cipher_label label;
    char why[DATA_KEYS_WHY_BYTES];
    ASSERT(s->env == NULL);
    if (s->options.keys == NULL || !peek(s, &label) ||
        data_keys_find(s->options.keys, cipher_label_key(&label), why) !=
            NULL) {
        return true;
    }
    (void)snprintf(error, error_bytes, "%s: %s", s->dir, why);
    return false;
}
