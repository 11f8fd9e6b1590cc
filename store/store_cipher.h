/* store_cipher.h - format 5: the store's records, encrypted by
 * host/cipher/cipher.h.
 *
 *   content                 its place
 *   a bundle's LZ4 block    the table's letter, its head, its key
 *   a record of `meta`      'm', its name
 *   a journal record's data 'j', the start's salt:8, its number:8
 *
 * The database's `key` record has the label, in clear. The journal shares it.
 * The `identity` record also stays in clear. The encrypted record `owner` has
 * the same layout as `identity`, but contains the format (1 to 4) to which the
 * directory returns if encryption is turned off.
 *
 * Checksums stay outside, and cover the ciphertext. So the rules for torn and
 * damaged records need no key, and are those of the other formats. A record
 * with a sound checksum that doesn't decrypt is damaged.
 *
 * LMDB never sees a plaintext, so its free pages have none. Its keys are clear:
 * they are indexes, and for rows a kind with numbers (session/table/rows.h).
 *
 * Functions return 0, errno, an LMDB code or STORE_DAMAGED.
 *
 * A node decrypts data before it sends that data to another node or to `baton
 * snapshot save`, and the receiver encrypts it with its own key. A snapshot can
 * therefore use a key that no node has. */
#ifndef STORE_STORE_CIPHER_H
#define STORE_STORE_CIPHER_H

#include <lmdb.h>

#include "store/store_journal.h"
#include "store/store_record.h"

enum store_letter {
    STORE_LETTER_ROWS_A = 'a',
    STORE_LETTER_ROWS_B = 'b',
    STORE_LETTER_EVENTS = 'e',
    STORE_LETTER_JOURNAL = 'j',
    STORE_LETTER_LOG = 'l',
    STORE_LETTER_META = 'm',
    STORE_LETTER_TIMELINE = 't',
    STORE_LETTER_LAYERS = 'y',
};

/* Owns its memory. Zeroed, the store isn't encrypted. */
struct store_cipher {
    uint64_t key; /* its id */
    struct cipher_label label;
    struct cipher *tables;
    /* An equal one, so that no sync waits for the writer's thread. */
    struct cipher *journal;
    struct store_buffer meta; /* the writer's last record of that table */
};

/* Gives a new database its label and s->cipher. `key` may be NULL. */
MUST_USE int store_cipher_begin(struct store *s, MDB_txn *txn,
                                const struct data_key *key);
MUST_USE int store_cipher_label(struct store *s, MDB_txn *txn,
                                struct cipher_label *out);
/* Close it after an error, too. */
MUST_USE int store_cipher_open(struct store_cipher *c,
                               const struct data_key *key,
                               const struct cipher_label *label);
void store_cipher_close(struct store_cipher *c);

/* For the journal. With a cipher, both replace *data by bytes in the buffer.
 * The first is for the record that follows `last`. */
MUST_USE int store_cipher_encrypt_next(const struct store_cipher *c,
                                       const struct store_mark *last,
                                       struct store_buffer *buffer,
                                       struct bytes *data);
MUST_USE int store_cipher_decrypt(const struct store_cipher *c,
                                  const struct store_mark *mark,
                                  struct store_buffer *buffer,
                                  struct bytes *data);

#endif
