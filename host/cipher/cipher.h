/* cipher.h - encrypts and authenticates the records of a file with
 * XAES-256-GCM (https://c2sp.org/XAES-256-GCM), on OpenSSL's AES.
 *
 *   label    key's id:8 salt:16           once in a file, in clear
 *   record   nonce:24 ciphertext tag:16
 *
 * The file's own key is the HMAC-SHA-256 of its label under the data key. The
 * caller names each record's *place* in the file, which the tag covers. So a
 * record opens neither in another file nor at another place.
 *
 * Nonces are random, and their first half changes every 256 records. So no
 * counter has to survive a crash, and a copied directory or process gives no
 * two different records the same one.
 *
 * A cipher owns its memory. Any thread may use it; they take turns. */
#ifndef HOST_CIPHER_CIPHER_H
#define HOST_CIPHER_CIPHER_H

#include "host/cipher/data_keys.h"

#define CIPHER_LABEL_BYTES 24u
#define CIPHER_NONCE_BYTES 24u
#define CIPHER_TAG_BYTES   16u
/* A record is so much longer than its content. */
#define CIPHER_ADDED_BYTES (CIPHER_NONCE_BYTES + CIPHER_TAG_BYTES)

struct cipher;

struct cipher_label {
    uint8_t bytes[CIPHER_LABEL_BYTES];
};

/* Makes the label of a new file. Returns 0 or errno. */
MUST_USE int cipher_label_draw(const struct data_key *key,
                               struct cipher_label *out);
uint64_t cipher_label_key(const struct cipher_label *label);

/* `key` is the label's. Both return NULL if memory is short. */
struct cipher *cipher_new(const struct data_key *key,
                          const struct cipher_label *label);
struct cipher *cipher_new_raw(const uint8_t file_key[DATA_KEY_BYTES]);
/* Accepts NULL. */
void cipher_free(struct cipher *c);

/* Writes a record of content.n + CIPHER_ADDED_BYTES. The content lies outside
 * it, or at out + CIPHER_NONCE_BYTES. Returns 0 or errno. */
MUST_USE int cipher_encrypt(struct cipher *c, struct bytes place,
                            struct bytes content, uint8_t *out);
/* Writes the content, of record.n - CIPHER_ADDED_BYTES. `out` lies outside the
 * record, or behind its nonce. False: the record is too short, was changed, or
 * is from another place; `out` is undefined. */
MUST_USE bool cipher_decrypt(struct cipher *c, struct bytes place,
                             struct bytes record, uint8_t *out);

#endif
