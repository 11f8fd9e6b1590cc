/* backplane.c - the backplane carries messages (mail) between relays, each
 * known by the id of its lease. This file forwards each call of backplane.h,
 * which tells the story, to the mesh (direct connections) or to Redis. */
#include "relay/backplane/backplane.h"

#include <stdlib.h>

#include "relay/backplane/mesh.h"
#include "relay/backplane/redis.h"

/* One of the two is set. */
struct backplane {
    struct mesh *mesh;
    struct redis *redis;
};

struct backplane *backplane_open(const struct backplane_options *options,
                                 char *error, size_t error_bytes)
{
    struct backplane *b = calloc(1, sizeof *b);
    ASSERT(b != NULL);
    if (options->redis != NULL) {
        b->redis = redis_open(options, error, error_bytes);
    } else {
        b->mesh = mesh_open(options, error, error_bytes);
    }
    if (b->mesh == NULL && b->redis == NULL) {
        free(b);
        return NULL;
    }
    return b;
}

bool backplane_check(const struct backplane_options *options, char *error,
                     size_t error_bytes)
{
    return options->redis != NULL ? redis_check(options, error, error_bytes)
                                  : mesh_check(options, error, error_bytes);
}

void backplane_close(struct backplane *b)
{
    if (b->redis != NULL) {
        redis_close(b->redis);
    } else {
        mesh_close(b->mesh);
    }
    free(b);
}

const char *backplane_address(const struct backplane *b)
{
    return b->redis != NULL ? "" : mesh_address(b->mesh);
}

void backplane_set_lease(struct backplane *b, uint64_t lease)
{
    if (b->redis != NULL) {
        redis_set_lease(b->redis, lease);
    } else {
        mesh_set_lease(b->mesh, lease);
    }
}

void backplane_peer(struct backplane *b, uint64_t lease, const char *address)
{
    if (b->redis != NULL) {
        redis_peer(b->redis, lease, address);
    } else {
        mesh_peer(b->mesh, lease, address);
    }
}

enum backplane_result backplane_send(struct backplane *b, uint64_t lease,
                                     struct bytes mail)
{
    return b->redis != NULL ? redis_send(b->redis, lease, mail)
                            : mesh_send(b->mesh, lease, mail);
}

bool backplane_next_change(struct backplane *b, struct backplane_change *out)
{
    return b->redis != NULL ? redis_next_change(b->redis, out)
                            : mesh_next_change(b->mesh, out);
}

int backplane_fd(const struct backplane *b)
{
    return b->redis != NULL ? redis_fd(b->redis) : mesh_fd(b->mesh);
}

bool backplane_next(struct backplane *b, uint64_t now_ms, uint64_t *out_from,
                    struct bytes *out)
{
    return b->redis != NULL ? redis_next(b->redis, now_ms, out_from, out)
                            : mesh_next(b->mesh, now_ms, out_from, out);
}

void backplane_flush(struct backplane *b)
{
    if (b->redis != NULL) {
        redis_flush(b->redis);
    } else {
        mesh_flush(b->mesh);
    }
}

struct backplane_counts backplane_count(const struct backplane *b)
{
    return b->redis != NULL ? redis_count(b->redis) : mesh_count(b->mesh);
}

size_t backplane_test(struct backplane *b, struct backplane_fault *out,
                      size_t max)
{
    return b->redis != NULL ? 0 : mesh_test(b->mesh, out, max);
}
