/* poll_preload.c - makes a relay use libwebsockets' own loop, as on a machine
 * without its plugin for libev. Load it with LD_PRELOAD. */
#include <ev.h>
#include <stddef.h>

struct ev_loop *ev_loop_new(unsigned int flags)
{
    (void)flags;
    return NULL;
}
