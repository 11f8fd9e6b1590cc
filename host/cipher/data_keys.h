/* data_keys.h - the file of `data-key-file`: keys for a node's directory and
 * for snapshots.
 *
 *     # the first key encrypts; the others only open older data
 *     9f1c...64 hex digits: openssl rand -hex 32
 *     07be...
 *
 * The line `none` stands for no key. As the first one, it turns encryption off.
 * Data without encryption opens with any file.
 *
 * A key's *id* is public: the first 8 bytes of the SHA-256 of its digits in
 * lower case. Encrypted data names it, so that a wrong key is known before
 * anything is decrypted, and never looks like damage.
 *
 * Owns no memory. Functions take NULL for "no file was given". */
#ifndef HOST_CIPHER_DATA_KEYS_H
#define HOST_CIPHER_DATA_KEYS_H

#include "host/settings/file.h"

#define DATA_KEY_BYTES      32
#define DATA_KEYS_MAX       16
#define DATA_KEY_NONE       0 /* the id of `none` */
#define DATA_KEY_NAME_BYTES 17
#define DATA_KEYS_WHY_BYTES 512

struct data_key {
    uint64_t id;
    uint8_t secret[DATA_KEY_BYTES];
};

/* Zeroed, it has no keys, like a file with only `none`. */
struct data_keys {
    struct data_key all[DATA_KEYS_MAX];
    uint32_t n;
};

struct data_key data_key_of(const uint8_t secret[DATA_KEY_BYTES]);
/* Writes an id as 16 hex digits, or "none". Returns `out`. */
const char *data_key_name(uint64_t id, char out[DATA_KEY_NAME_BYTES]);

/* Fails like file_read(). No message shows a part of a key. */
MUST_USE bool data_keys_read(const char *path, struct data_keys *out,
                             struct file_error error);
/* Returns the key for new data; NULL: it isn't encrypted. */
const struct data_key *data_keys_first(const struct data_keys *keys);
/* Returns NULL if the file lacks that key. Then `out_why` continues a sentence
 * about the data: "is encrypted with key ...". */
const struct data_key *data_keys_find(const struct data_keys *keys, uint64_t id,
                                      char out_why[DATA_KEYS_WHY_BYTES]);
/* Writes the names of the keys from place `from` on, with commas. */
void data_keys_names(const struct data_keys *keys, uint32_t from,
                     char out[DATA_KEYS_MAX * DATA_KEY_NAME_BYTES]);

#endif
