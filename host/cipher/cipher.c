#include "host/cipher/cipher.h"

#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <xxhash.h>

#define BLOCK_BYTES 16u
#define ID_BYTES    8u
/* The first half of a nonce selects the record's key, and GCM gets the
 * second. */
#define HALF_BYTES (CIPHER_NONCE_BYTES / 2)
/* The records of a *run* share a first half, and one draw of random bytes. A
 * draw and a key for each record would cost more than its encryption. */
#define RUN_RECORDS 256u

struct cipher {
    pthread_mutex_t lock;
    EVP_CIPHER_CTX *blocks; /* AES under the file's key */
    EVP_CIPHER_CTX *gcm;
    uint8_t k1[BLOCK_BYTES]; /* CMAC's first subkey */
    bool keyed;
    uint8_t keyed_for[HALF_BYTES]; /* `gcm` has the key of this first half */
    struct {
        uint8_t first[HALF_BYTES];
        uint8_t seconds[RUN_RECORDS][HALF_BYTES];
    } run;
    uint32_t left_n; /* the run's unused second halves */
};

static int draw(uint8_t *out, size_t n)
{
    for (size_t at = 0; at < n;) {
        const ssize_t got = getrandom(out + at, n - at, 0);
        if (got < 0 && errno != EINTR) {
            return errno;
        }
        at += got < 0 ? 0 : (size_t)got;
    }
    return 0;
}

int cipher_label_draw(const struct data_key *key, struct cipher_label *out)
{
    ASSERT(key->id != DATA_KEY_NONE);
    for (size_t i = 0; i < ID_BYTES; i++) {
        out->bytes[i] = (uint8_t)(key->id >> (8 * (ID_BYTES - 1 - i)));
    }
    return draw(out->bytes + ID_BYTES, CIPHER_LABEL_BYTES - ID_BYTES);
}

uint64_t cipher_label_key(const struct cipher_label *label)
{
    uint64_t id = 0;
    for (size_t i = 0; i < ID_BYTES; i++) {
        id = id << 8 | label->bytes[i];
    }
    return id;
}

/* `out` is NULL for data that is only authenticated. */
static void update(EVP_CIPHER_CTX *context, struct bytes in, uint8_t *out)
{
    int n = 0;
    ASSERT(in.n <= INT_MAX);
    if (in.n > 0) {
        const int done = EVP_CipherUpdate(context, out, &n, in.data, (int)in.n);
        ASSERT(done == 1);
        ASSERT((size_t)n == in.n);
    }
}

static void make_k1(struct cipher *c)
{
    uint8_t l[BLOCK_BYTES + 1] = {0};
    update(c->blocks, (struct bytes){l, BLOCK_BYTES}, l);
    for (size_t i = 0; i < BLOCK_BYTES; i++) {
        c->k1[i] = (uint8_t)(l[i] << 1 | l[i + 1] >> 7);
    }
    c->k1[BLOCK_BYTES - 1] ^= (uint8_t)((l[0] >> 7) * 0x87);
    explicit_bzero(l, sizeof l);
}

struct cipher *cipher_new_raw(const uint8_t file_key[DATA_KEY_BYTES])
{
    struct cipher *c = calloc(1, sizeof *c);
    if (c == NULL || pthread_mutex_init(&c->lock, NULL) != 0) {
        free(c);
        return NULL;
    }
    c->blocks = EVP_CIPHER_CTX_new();
    c->gcm = EVP_CIPHER_CTX_new();
    if (c->blocks == NULL || c->gcm == NULL ||
        EVP_EncryptInit(c->blocks, EVP_aes_256_ecb(), file_key, NULL) != 1 ||
        EVP_EncryptInit(c->gcm, EVP_aes_256_gcm(), NULL, NULL) != 1) {
        cipher_free(c);
        return NULL;
    }
    make_k1(c);
    return c;
}

struct cipher *cipher_new(const struct data_key *key,
                          const struct cipher_label *label)
{
    uint8_t file_key[DATA_KEY_BYTES];
    ASSERT(key->id == cipher_label_key(label));
    if (HMAC(EVP_sha256(), key->secret, sizeof key->secret, label->bytes,
             sizeof label->bytes, file_key, NULL) == NULL) {
        return NULL;
    }
    struct cipher *c = cipher_new_raw(file_key);
    explicit_bzero(file_key, sizeof file_key);
    return c;
}

void cipher_free(struct cipher *c)
{
    if (c == NULL) {
        return;
    }
    EVP_CIPHER_CTX_free(c->blocks);
    EVP_CIPHER_CTX_free(c->gcm);
    (void)pthread_mutex_destroy(&c->lock);
    explicit_bzero(c, sizeof *c);
    free(c);
}

/* A copy of a running machine has the same unused random bytes. So they are
 * mixed with the record's hash: different records still get different nonces.
 */
static int next_nonce(struct cipher *c, struct bytes place,
                      struct bytes content, uint8_t out[CIPHER_NONCE_BYTES])
{
    if (c->left_n == 0) {
        const int rc = draw((uint8_t *)&c->run, sizeof c->run);
        if (rc != 0) {
            return rc;
        }
        c->left_n = RUN_RECORDS;
    }
    c->left_n--;
    XXH128_canonical_t hash;
    XXH128_canonicalFromHash(
        &hash, XXH3_128bits_withSeed(content.data, content.n,
                                     XXH3_64bits(place.data, place.n)));
    memcpy(out, c->run.first, HALF_BYTES);
    for (size_t i = 0; i < HALF_BYTES; i++) {
        out[HALF_BYTES + i] = c->run.seconds[c->left_n][i] ^ hash.digest[i];
    }
    return 0;
}

/* Gives GCM the key that the nonce's first half selects. */
static void derive(struct cipher *c, const uint8_t *nonce)
{
    uint8_t key[2 * BLOCK_BYTES] = {0, 1, 'X', [BLOCK_BYTES] = 0, 2, 'X'};
    memcpy(key + BLOCK_BYTES - HALF_BYTES, nonce, HALF_BYTES);
    memcpy(key + sizeof key - HALF_BYTES, nonce, HALF_BYTES);
    for (size_t i = 0; i < sizeof key; i++) {
        key[i] ^= c->k1[i % BLOCK_BYTES];
    }
    update(c->blocks, (struct bytes){key, sizeof key}, key);
    const int done = EVP_EncryptInit_ex(c->gcm, NULL, NULL, key, NULL);
    ASSERT(done == 1);
    explicit_bzero(key, sizeof key);
    memcpy(c->keyed_for, nonce, HALF_BYTES);
    c->keyed = true;
}

static void begin(struct cipher *c, const uint8_t *nonce, bool encrypts)
{
    if (!c->keyed || memcmp(c->keyed_for, nonce, HALF_BYTES) != 0) {
        derive(c, nonce);
    }
    const int done = EVP_CipherInit_ex(c->gcm, NULL, NULL, NULL,
                                       nonce + HALF_BYTES, encrypts);
    ASSERT(done == 1);
}

int cipher_encrypt(struct cipher *c, struct bytes place, struct bytes content,
                   uint8_t *out)
{
    uint8_t *tag = out + CIPHER_NONCE_BYTES + content.n;
    int n = 0;
    (void)pthread_mutex_lock(&c->lock);
    const int rc = next_nonce(c, place, content, out);
    if (rc != 0) {
        (void)pthread_mutex_unlock(&c->lock);
        return rc;
    }
    begin(c, out, true);
    update(c->gcm, place, NULL);
    update(c->gcm, content, out + CIPHER_NONCE_BYTES);
    const bool done = EVP_EncryptFinal_ex(c->gcm, tag, &n) == 1 &&
                      EVP_CIPHER_CTX_ctrl(c->gcm, EVP_CTRL_AEAD_GET_TAG,
                                          CIPHER_TAG_BYTES, tag) == 1;
    (void)pthread_mutex_unlock(&c->lock);
    ASSERT(done);
    return 0;
}

bool cipher_decrypt(struct cipher *c, struct bytes place, struct bytes record,
                    uint8_t *out)
{
    uint8_t tag[CIPHER_TAG_BYTES];
    int n = 0;
    if (record.n < CIPHER_ADDED_BYTES || record.n > INT_MAX) {
        return false;
    }
    const struct bytes text = {record.data + CIPHER_NONCE_BYTES,
                               record.n - CIPHER_ADDED_BYTES};
    memcpy(tag, text.data + text.n, sizeof tag);
    (void)pthread_mutex_lock(&c->lock);
    begin(c, record.data, false);
    update(c->gcm, place, NULL);
    update(c->gcm, text, out);
    const bool sound = EVP_CIPHER_CTX_ctrl(c->gcm, EVP_CTRL_AEAD_SET_TAG,
                                           sizeof tag, tag) == 1 &&
                       EVP_DecryptFinal_ex(c->gcm, tag, &n) == 1;
    (void)pthread_mutex_unlock(&c->lock);
    return sound;
}
