#include "store/store_cipher.h"

#include <errno.h>
#include <stdlib.h>

#include "store/store_inner.h"

#define PLACE_BYTES 17u

int store_cipher_open(struct store_cipher *c, const struct data_key *key,
                      const struct cipher_label *label)
{
    ASSERT(c->tables == NULL);
    c->key = key->id;
    c->label = *label;
    c->tables = cipher_new(key, label);
    c->journal = cipher_new(key, label);
    return c->tables != NULL && c->journal != NULL ? 0 : ENOMEM;
}

void store_cipher_close(struct store_cipher *c)
{
    cipher_free(c->tables);
    cipher_free(c->journal);
    free(c->meta.data);
    *c = (struct store_cipher){.key = DATA_KEY_NONE};
}

int store_cipher_begin(struct store *s, MDB_txn *txn,
                       const struct data_key *key)
{
    struct cipher_label label;
    if (key == NULL) {
        return 0;
    }
    int rc = cipher_label_draw(key, &label);
    if (rc == 0) {
        rc = store_meta_put_clear(s, txn, "key",
                                  (struct bytes){label.bytes, sizeof label});
    }
    return rc != 0 ? rc : store_cipher_open(&s->cipher, key, &label);
}

int store_cipher_label(struct store *s, MDB_txn *txn, struct cipher_label *out)
{
    struct bytes payload;
    const int rc = store_meta_get_clear(s, txn, "key", &payload);
    if (rc != 0 || payload.n != sizeof *out) {
        return rc != 0 ? rc : STORE_DAMAGED;
    }
    store_copy(out->bytes, payload.data, payload.n);
    return 0;
}

static struct bytes place_of(const struct store_mark *mark,
                             uint8_t scratch[PLACE_BYTES])
{
    scratch[0] = STORE_LETTER_JOURNAL;
    store_pack_u64(scratch + 1, mark->salt);
    store_pack_u64(scratch + 9, mark->number);
    return (struct bytes){scratch, PLACE_BYTES};
}

int store_cipher_encrypt_next(const struct store_cipher *c,
                              const struct store_mark *last,
                              struct store_buffer *buffer, struct bytes *data)
{
    const struct store_mark next = {.salt = last->salt,
                                    .number = last->number + 1};
    const size_t n = data->n + CIPHER_ADDED_BYTES;
    uint8_t scratch[PLACE_BYTES];
    if (c->journal == NULL) {
        return 0;
    }
    int rc = store_buffer_reserve(buffer, n);
    if (rc == 0) {
        rc = cipher_encrypt(c->journal, place_of(&next, scratch), *data,
                            buffer->data);
    }
    if (rc == 0) {
        *data = (struct bytes){buffer->data, n};
    }
    return rc;
}

int store_cipher_decrypt(const struct store_cipher *c,
                         const struct store_mark *mark,
                         struct store_buffer *buffer, struct bytes *data)
{
    uint8_t scratch[PLACE_BYTES];
    return c->journal == NULL
               ? 0
               : store_decrypt(c->journal, place_of(mark, scratch), buffer,
                               data);
}
