#include "store/snapshot/snapshot_file.h"

#include <errno.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "domain/row_hash.h"
#include "proto/frame.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

#define MAGIC_NAME      "baton-snapshot "
#define MAGIC           MAGIC_NAME "1\n"
#define MAGIC_ENCRYPTED MAGIC_NAME "2\n"
/* A part has the content of one answer of a node. */
#define PART_BYTES_MAX ((size_t)2 * FRAME_CLIENT_BYTES_MAX)
#define BODY_BYTES     (PART_BYTES_MAX + CIPHER_ADDED_BYTES)
#define ARENA_BYTES    ((size_t)64 << 20)
#define WORD_BYTES     8u

struct stored_label {
    struct cipher_label label;
    uint8_t checksum[WORD_BYTES];
};

/* Writes a number in n bytes, big-endian. */
static struct bytes pack(uint64_t number, uint8_t *out, size_t n)
{
    for (size_t i = n; i-- > 0; number >>= 8) {
        out[i] = (uint8_t)number;
    }
    return (struct bytes){out, n};
}

static struct stored_label with_checksum(const struct cipher_label *label)
{
    struct stored_label stored = {.label = *label};
    (void)pack(XXH3_64bits(label, sizeof *label), stored.checksum, WORD_BYTES);
    return stored;
}

static EVP_MD_CTX *digest_new(void)
{
    EVP_MD_CTX *digest = EVP_MD_CTX_new();
    if (digest != NULL && EVP_DigestInit_ex(digest, EVP_sha256(), NULL) != 1) {
        EVP_MD_CTX_free(digest);
        return NULL;
    }
    return digest;
}

static void digest_add(EVP_MD_CTX *digest, const void *data, size_t n)
{
    const int done = EVP_DigestUpdate(digest, data, n);
    ASSERT(done == 1);
}

static void digest_end(EVP_MD_CTX *digest, uint8_t out[SNAPSHOT_DIGEST_BYTES])
{
    const int done = EVP_DigestFinal_ex(digest, out, NULL);
    ASSERT(done == 1);
}

/* --- writing -------------------------------------------------------------- */

static void put(struct snapshot_writer *w, const uint8_t *data, size_t n)
{
    while (w->error == 0 && n > 0) {
        const ssize_t done = pwrite(w->fd, data, n, (off_t)w->offset);
        if (done > 0) {
            data += done;
            n -= (size_t)done;
            w->offset += (uint64_t)done;
        } else if (done == 0 || errno != EINTR) {
            w->error = done == 0 ? ENOSPC : errno;
        }
    }
}

static void put_hashed(struct snapshot_writer *w, const void *data, size_t n)
{
    digest_add(w->digest, data, n);
    put(w, data, n);
}

static void begin_encrypted(struct snapshot_writer *w,
                            const struct data_key *key)
{
    struct cipher_label label;
    w->error = cipher_label_draw(key, &label);
    if (w->error != 0) {
        return;
    }
    const struct stored_label stored = with_checksum(&label);
    w->cipher = cipher_new(key, &label);
    w->error = w->cipher == NULL ? ENOMEM : 0;
    put_hashed(w, MAGIC_ENCRYPTED, strlen(MAGIC_ENCRYPTED));
    put_hashed(w, &stored, sizeof stored);
}

void snapshot_write_begin(struct snapshot_writer *w, struct snapshot_file file)
{
    const struct data_key *key = data_keys_first(file.keys);
    *w = (struct snapshot_writer){.fd = file.fd, .digest = digest_new()};
    if (w->digest == NULL || ftruncate(file.fd, 0) != 0) {
        w->error = w->digest == NULL ? ENOMEM : errno;
    } else if (key != NULL) {
        begin_encrypted(w, key);
    } else {
        put_hashed(w, MAGIC, strlen(MAGIC));
    }
}

void snapshot_write(struct snapshot_writer *w, const Pb__SnapshotPart *part)
{
    const size_t n = FRAME_HEAD_BYTES + codec_size(&part->base);
    if (w->error != 0 || n == FRAME_HEAD_BYTES) {
        return;
    }
    const size_t added = w->cipher != NULL ? CIPHER_ADDED_BYTES : 0;
    const size_t before = w->cipher != NULL ? CIPHER_NONCE_BYTES : 0;
    uint8_t *frame = malloc(n + added);
    if (frame == NULL) {
        w->error = ENOMEM;
        return;
    }
    const size_t encoded = codec_frame(&part->base, frame + before, n);
    ASSERT(encoded == n);
    if (w->cipher != NULL) {
        uint8_t place[WORD_BYTES];
        uint8_t *body = frame + FRAME_HEAD_BYTES;
        const struct bytes content = {body + before, n - FRAME_HEAD_BYTES};
        (void)pack(content.n + added, frame, FRAME_HEAD_BYTES);
        w->error = cipher_encrypt(
            w->cipher, pack(w->offset, place, sizeof place), content, body);
    }
    put_hashed(w, frame, n + added);
    free(frame);
}

int snapshot_write_end(struct snapshot_writer *w)
{
    uint8_t sum[SNAPSHOT_DIGEST_BYTES];
    if (w->error == 0) {
        digest_end(w->digest, sum);
        put(w, sum, sizeof sum);
    }
    if (w->error == 0 && fsync(w->fd) != 0) {
        w->error = errno;
    }
    snapshot_writer_fini(w);
    return w->error;
}

void snapshot_writer_fini(struct snapshot_writer *w)
{
    EVP_MD_CTX_free(w->digest);
    w->digest = NULL;
    cipher_free(w->cipher);
    w->cipher = NULL;
}

/* --- reading -------------------------------------------------------------- */

enum snapshot_stage {
    BEFORE_HEAD,
    IN_ROWS,
    IN_EVENTS,
    AFTER_END
};

struct snapshot_reader {
    int fd;
    const struct data_keys *keys;
    struct cipher *cipher; /* NULL: the file isn't encrypted */
    bool is_stream;        /* it has no size, and can be read only once */
    int copy;              /* for a stream's bytes; -1: none */
    uint64_t offset;
    EVP_MD_CTX *digest;
    uint8_t *body;
    struct arena arena;
    enum snapshot_stage stage;
    uint8_t key[SNAPSHOT_KEY_BYTES]; /* of the last row */
    size_t key_n;
    uint64_t rows_hash;
    uint64_t revision; /* of the last batch */
    struct snapshot_summary summary;
    char *error;
};

static bool damaged(const struct snapshot_reader *r, const char *how)
{
    char size[32] = "";
    if (!r->is_stream) {
        (void)snprintf(size, sizeof size, " of %llu",
                       (unsigned long long)r->summary.bytes);
    }
    (void)snprintf(r->error, SNAPSHOT_ERROR_BYTES,
                   "is damaged: %s (byte %llu%s); use another copy", how,
                   (unsigned long long)r->offset, size);
    return false;
}

static bool unreadable(const struct snapshot_reader *r, int code)
{
    (void)snprintf(r->error, SNAPSHOT_ERROR_BYTES, "can't be read: %s",
                   strerror(code));
    return false;
}

/* Reads n bytes, or fewer at the end. Returns their number; -1: it failed. */
static ssize_t get_some(struct snapshot_reader *r, uint8_t *out, size_t n)
{
    size_t at = 0;
    for (ssize_t done = -1; at < n && done != 0;) {
        done = r->is_stream
                   ? read(r->fd, out + at, n - at)
                   : pread(r->fd, out + at, n - at, (off_t)(r->offset + at));
        if (done < 0 && errno == EAGAIN) {
            (void)poll(&(struct pollfd){.fd = r->fd, .events = POLLIN}, 1, -1);
        } else if (done < 0 && errno != EINTR) {
            (void)unreadable(r, errno);
            return -1;
        }
        at += done < 0 ? 0 : (size_t)done;
    }
    struct snapshot_writer copy = {.fd = r->copy, .offset = r->offset};
    put(&copy, out, r->copy < 0 ? 0 : at);
    r->offset += at;
    return copy.error == 0 || unreadable(r, copy.error) ? (ssize_t)at : -1;
}

static bool get(struct snapshot_reader *r, uint8_t *out, size_t n)
{
    const ssize_t done = get_some(r, out, n);
    return done >= 0 && ((size_t)done == n || damaged(r, "it is cut short"));
}

static bool read_label(struct snapshot_reader *r)
{
    struct stored_label stored;
    if (!get(r, (uint8_t *)&stored, sizeof stored)) {
        return false;
    }
    const struct stored_label due = with_checksum(&stored.label);
    if (memcmp(&stored, &due, sizeof due) != 0) {
        return damaged(r, "the name of its key has a wrong checksum");
    }
    digest_add(r->digest, &stored, sizeof stored);
    r->summary.key = cipher_label_key(&stored.label);
    const struct data_key *key =
        data_keys_find(r->keys, r->summary.key, r->error);
    if (key == NULL) {
        return false;
    }
    r->cipher = cipher_new(key, &stored.label);
    return r->cipher != NULL || unreadable(r, ENOMEM);
}

static bool read_magic(struct snapshot_reader *r)
{
    uint8_t line[sizeof MAGIC - 1] = {0};
    if (get_some(r, line, sizeof line) < 0) {
        return false;
    }
    digest_add(r->digest, line, sizeof line);
    if (memcmp(line, MAGIC, sizeof line) == 0) {
        return true;
    }
    if (memcmp(line, MAGIC_ENCRYPTED, sizeof line) == 0) {
        return read_label(r);
    }
    (void)snprintf(r->error, SNAPSHOT_ERROR_BYTES, "%s",
                   memcmp(line, MAGIC_NAME, strlen(MAGIC_NAME)) == 0
                       ? "is damaged, or of a newer format: use the version "
                         "of Baton that saved it"
                       : "isn't a snapshot: give a file of baton snapshot "
                         "save, unpacked");
    return false;
}

static const Pb__SnapshotPart *read_part(struct snapshot_reader *r)
{
    uint8_t buffer[WORD_BYTES];
    const struct bytes place = pack(r->offset, buffer, sizeof buffer);
    uint8_t head[FRAME_HEAD_BYTES];
    size_t n = 0;
    if (!get(r, head, sizeof head)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof head; i++) {
        n = n << 8 | head[i];
    }
    if (n == 0 || n > (r->cipher != NULL ? BODY_BYTES : PART_BYTES_MAX)) {
        (void)damaged(r, "a part has an impossible length");
        return NULL;
    }
    if (!get(r, r->body, n)) {
        return NULL;
    }
    digest_add(r->digest, head, sizeof head);
    digest_add(r->digest, r->body, n);
    struct bytes body = {r->body, n};
    if (r->cipher != NULL) {
        uint8_t *content = r->body + CIPHER_NONCE_BYTES;
        if (!cipher_decrypt(r->cipher, place, body, content)) {
            (void)damaged(r, "a part isn't authentic");
            return NULL;
        }
        body = (struct bytes){content, n - CIPHER_ADDED_BYTES};
    }
    arena_reset(&r->arena);
    const ProtobufCMessage *part =
        codec_decode(&pb__snapshot_part__descriptor, body, &r->arena);
    if (part == NULL) {
        (void)damaged(r, "a part can't be decoded");
    }
    return (const Pb__SnapshotPart *)part;
}

static void take_head(struct snapshot_reader *r, const Pb__SnapshotHead *head)
{
    r->summary.cluster = head->cluster;
    r->summary.node = head->node;
    r->summary.revision = head->revision;
    r->summary.state_hash = head->state_hash;
    r->summary.saved_ms = head->saved_ms;
    r->summary.stale = head->stale;
    utf8_show(codec_text(head->cluster_name), r->summary.cluster_name,
              sizeof r->summary.cluster_name);
    r->stage = IN_ROWS;
}

static bool take_rows(struct snapshot_reader *r, const Pb__SnapshotPart *part)
{
    for (size_t i = 0; i < part->n_rows; i++) {
        const struct bytes key = codec_bytes(part->rows[i]->key);
        if (key.n == 0 || key.n >= sizeof r->key) {
            return damaged(r, "a row has an impossible key");
        }
        const int order = memcmp(key.data, r->key, min_u64(key.n, r->key_n));
        if (order < 0 || (order == 0 && key.n <= r->key_n)) {
            return damaged(r, "its rows are out of order");
        }
        memcpy(r->key, key.data, key.n);
        r->key_n = key.n;
        r->rows_hash += row_hash_of(key, codec_bytes(part->rows[i]->value));
    }
    r->summary.rows_n += part->n_rows;
    return true;
}

static bool take_events(struct snapshot_reader *r, const Pb__SnapshotPart *part)
{
    if (r->summary.rows_n == 0 || r->rows_hash != r->summary.state_hash) {
        return damaged(r, "its rows don't have its state hash");
    }
    for (size_t i = 0; i < part->n_batches; i++) {
        const Pb__EventBatch *batch = part->batches[i];
        if (batch->revision <= r->revision ||
            batch->revision > r->summary.revision || batch->n_events == 0) {
            return damaged(r, "its events are out of order");
        }
        r->revision = batch->revision;
        r->summary.events_n += batch->n_events;
    }
    r->stage = IN_EVENTS;
    if (part->end != NULL) {
        r->summary.events_from = part->end->events_from;
        r->summary.timeline_from = part->end->timeline_from;
        r->summary.timeline_from_ms = part->end->timeline_from_ms;
        r->stage = AFTER_END;
    }
    return part->end == NULL ||
           (part->end->events_from - 1 <= r->summary.revision &&
            part->end->timeline_from <= r->summary.revision) ||
           damaged(r, "its history begins after its end");
}

static bool take_part(struct snapshot_reader *r, const Pb__SnapshotPart *part)
{
    const int fields_n = (part->head != NULL) + (part->n_rows > 0) +
                         (part->n_batches > 0) + (part->timeline != NULL) +
                         (part->end != NULL);
    if (fields_n != 1 || (part->head != NULL) != (r->stage == BEFORE_HEAD) ||
        (part->n_rows > 0 && r->stage != IN_ROWS)) {
        return damaged(r, "a part is out of place");
    }
    if (part->head != NULL) {
        take_head(r, part->head);
        return true;
    }
    return part->n_rows > 0 ? take_rows(r, part) : take_events(r, part);
}

static bool read_digest(struct snapshot_reader *r)
{
    uint8_t stored[SNAPSHOT_DIGEST_BYTES];
    uint8_t found[SNAPSHOT_DIGEST_BYTES];
    if (!get(r, stored, sizeof stored)) {
        return false;
    }
    digest_end(r->digest, found);
    if (memcmp(stored, found, sizeof stored) != 0) {
        return damaged(r, "its SHA-256 doesn't match");
    }
    hex_write(r->summary.sha256, found, sizeof found);
    r->summary.bytes = r->is_stream ? r->offset : r->summary.bytes;
    const ssize_t more = get_some(r, stored, 1);
    return more == 0 || (more > 0 && damaged(r, "bytes follow its end"));
}

static bool walk(struct snapshot_reader *r, snapshot_visit *visit, void *arg)
{
    struct stat st;
    if (fstat(r->fd, &st) != 0) {
        return unreadable(r, errno);
    }
    r->summary.bytes = (uint64_t)st.st_size;
    if (!read_magic(r)) {
        return false;
    }
    while (r->stage != AFTER_END) {
        const Pb__SnapshotPart *part = read_part(r);
        if (part == NULL || !take_part(r, part) ||
            (visit != NULL && !visit(arg, part))) {
            return false;
        }
    }
    return read_digest(r);
}

static bool read_all(struct snapshot_reader *r, snapshot_visit *visit,
                     void *arg, struct snapshot_summary *out)
{
    bool good = false;
    r->digest = digest_new();
    uint8_t *memory = malloc(ARENA_BYTES + BODY_BYTES);
    r->error[0] = '\0';
    if (r->digest == NULL || memory == NULL) {
        (void)unreadable(r, ENOMEM);
    } else {
        arena_init(&r->arena, memory, ARENA_BYTES);
        r->body = memory + ARENA_BYTES;
        good = walk(r, visit, arg);
    }
    if (good) {
        *out = r->summary;
    }
    EVP_MD_CTX_free(r->digest);
    cipher_free(r->cipher);
    free(memory);
    return good;
}

bool snapshot_walk(struct snapshot_file file, snapshot_visit *visit, void *arg,
                   struct snapshot_summary *out,
                   char error[SNAPSHOT_ERROR_BYTES])
{
    struct snapshot_reader r = {
        .fd = file.fd, .keys = file.keys, .copy = -1, .error = error};
    return read_all(&r, visit, arg, out);
}

bool snapshot_walk_stream(struct snapshot_file pipe, int copy,
                          struct snapshot_summary *out,
                          char error[SNAPSHOT_ERROR_BYTES])
{
    struct snapshot_reader r = {.fd = pipe.fd,
                                .keys = pipe.keys,
                                .is_stream = true,
                                .copy = copy,
                                .error = error};
    return read_all(&r, NULL, NULL, out);
}
