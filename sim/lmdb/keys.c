#include "sim/lmdb/keys.h"

#include <string.h>
#include <xxhash.h>

#include "sim/lmdb/compare.h"
#include "sim/lmdb/wrap.h"
#include "sim/world/world.h"
#include "store/store_identity.h"

#define KEYS_N 4u /* with `none` */

struct store *real_store_open(const struct store_options *options,
                              struct store_boot *out, char *error, size_t n)
    REAL_OF(store_open);

const struct data_keys *keys_all(void)
{
    static struct data_keys all = {.n = 1};
    if (sim_world_now()->options.seed % 1000 < 750) {
        return NULL;
    }
    for (; all.n < KEYS_N; all.n++) {
        const uint8_t secret[DATA_KEY_BYTES] = {(uint8_t)all.n};
        all.all[all.n] = data_key_of(secret);
    }
    return &all;
}

const struct data_keys *keys_draw(uint64_t last, struct sim_random *r)
{
    static struct data_keys keys;
    const struct data_keys *all = keys_all();
    if (all == NULL) {
        return NULL;
    }
    uint64_t first = sim_below(r, KEYS_N);
    const bool stays = last != DATA_KEY_NONE && sim_chance(r, 500);
    while (stays && all->all[first].id != last) {
        first = (first + 1) % KEYS_N;
    }
    keys = *all;
    keys.all[0] = all->all[first];
    keys.all[first] = all->all[0];
    return &keys;
}

bool keys_change(const struct data_keys *keys, uint64_t last)
{
    return keys != NULL && keys->all[0].id != last;
}

static uint64_t hash_of(const struct calls_disk *d)
{
    static const char *const names[] = {STORE_FILE_IDENTITY, STORE_FILE_DATA,
                                        STORE_FILE_JOURNAL, STORE_FILE_SEAL};
    uint64_t hash = 0;
    for (size_t i = 0; i < countof(names); i++) {
        struct bytes file = calls_disk_read(d, names[i]);
        /* A start may add zeros to a database that a power loss left short. */
        while (file.n > 0 && file.data[file.n - 1] == 0) {
            file.n--;
        }
        hash = XXH3_64bits_withSeed(file.data, file.n, hash);
    }
    return hash;
}

void keys_try_wrong(struct calls_disk *d, struct store_options options,
                    uint64_t key)
{
    struct data_keys others = {.n = 0};
    struct store_boot boot;
    char error[512] = "";
    if (key == DATA_KEY_NONE) {
        return;
    }
    for (uint32_t i = 0; i < options.keys->n; i++) {
        if (options.keys->all[i].id != key) {
            others.all[others.n++] = options.keys->all[i];
        }
    }
    options.keys = &others;
    const uint64_t before = hash_of(d);
    if (real_store_open(&options, &boot, error, sizeof error) != NULL ||
        strstr(error, "wrong keys") == NULL || hash_of(d) != before) {
        compare_broken("a wrong key isn't refused without a trace: %s", error);
    }
    sim_world_now()->coverage.data_keys_refused++;
}

void keys_decrypt(const struct cipher_label *label,
                  const struct store_mark *mark, struct store_buffer *buffer,
                  struct bytes *data)
{
    struct store_cipher cipher = {.key = DATA_KEY_NONE};
    char why[DATA_KEYS_WHY_BYTES];
    const struct data_key *key =
        data_keys_find(keys_all(), cipher_label_key(label), why);
    int rc = key == NULL ? 0 : store_cipher_open(&cipher, key, label);
    if (rc == 0) {
        rc = store_cipher_decrypt(&cipher, mark, buffer, data);
    }
    ASSERT(rc == 0);
    store_cipher_close(&cipher);
}
