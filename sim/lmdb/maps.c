#include "sim/lmdb/maps.h"

#include <lmdb.h>

#include "sim/lmdb/look.h"
#include "sim/lmdb/wrap.h"
#include "sim/world/world.h"

#define FIRST_MAP_BYTES ((size_t)128 << 10)

static bool maps_grow; /* the current store's initial map size was set */

int wrap_mdb_env_set_mapsize(MDB_env *env, size_t bytes)
    WRAP_OF(mdb_env_set_mapsize);
int real_mdb_env_set_mapsize(MDB_env *env, size_t bytes)
    REAL_OF(mdb_env_set_mapsize);

void maps_expect_start(void)
{
    maps_grow = false;
}

static bool is_of_conversion(MDB_env *env)
{
    unsigned flags = 0;
    return mdb_env_get_flags(env, &flags) == 0 && (flags & MDB_NOSYNC) != 0;
}

int wrap_mdb_env_set_mapsize(MDB_env *env, size_t bytes)
{
    if (look_is_opening() || is_of_conversion(env)) {
        return real_mdb_env_set_mapsize(env, bytes);
    }
    bool first = bytes == MAPS_BYTES && !maps_grow;
    /* Only a map that is open has a size. */
    const char *path = NULL;
    MDB_envinfo info;
    sim_world_now()->coverage.map_full +=
        mdb_env_get_path(env, &path) == 0 && path != NULL &&
        mdb_env_info(env, &info) == 0 && bytes > info.me_mapsize;
    maps_grow = true;
    return real_mdb_env_set_mapsize(env, first ? FIRST_MAP_BYTES : bytes);
}
