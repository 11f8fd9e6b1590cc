/* media.h - a directory on a disk with a cache. It knows which data would
 * survive a power loss.
 *
 *   media_write() ------------> cache --media_sync()------> durable
 *   media_open(), _rename() --> names --media_sync_dir()--> durable names
 *
 * A sector has 512 bytes and is dirty until it's synced. A killed process
 * leaves the cache as it is. A power loss keeps all durable data; of each dirty
 * sector and unsynced name, either version may survive. So pages can be torn
 * and files too short. A failed sync marks the sectors clean without making
 * them durable, so a later sync doesn't write them either (Rebello et al.
 * 2020).
 *
 * No system calls; without memory the program ends. Owns all its data. */
#ifndef SIM_DISK_MEDIA_H
#define SIM_DISK_MEDIA_H

#include "sim/world/random.h"
#include "util/base.h"

#define MEDIA_SECTOR     512u
#define MEDIA_NAME_BYTES 64u
#define MEDIA_NAMES_MAX  16u

struct media;
struct media_file;

struct media *media_new(void);
void media_free(struct media *m);
/* Copies the durable data. */
struct media *media_copy(const struct media *m);

/* Opens a file, or creates it. Valid until a power loss, or until it has no
 * name and all is synced. */
struct media_file *media_open(struct media *m, const char *name);
/* Removes all content. */
void media_clear(struct media_file *f);
/* `durable`: as with O_DSYNC. */
void media_write(struct media_file *f, uint64_t offset, const void *bytes,
                 size_t n, bool durable);
/* Truncates the file or extends it by zeros. */
void media_resize(struct media_file *f, uint64_t n);
void media_sync(struct media_file *f);
void media_sync_failed(struct media_file *f);
void media_rename(struct media *m, const char *from, const char *to);
void media_unlink(struct media *m, const char *name);
bool media_is_named(const struct media *m, const struct media_file *f);
void media_sync_dir(struct media *m);

struct media_lost {
    uint32_t sectors; /* dirty ones with their old content */
    uint32_t kept;    /* dirty ones with their new content */
    uint32_t names;   /* names that were lost */
};
void media_power_loss(struct media *m, struct sim_random *r,
                      struct media_lost *out);

/* Gets the name and content of file i, from 0; false: no such file. */
bool media_name(const struct media *m, uint32_t i, const char **out_name,
                struct bytes *out_content);

#endif
