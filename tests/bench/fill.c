#include "tests/bench/fill.h"

#include <stdio.h>
#include <string.h>

/* Writes with an order leave marks, of which the cluster keeps a fixed number.
 * So few of them fill that memory, too, and the others take less time. */
#define ORDERED_EVERY 16u

Pb__Command *fill_write(struct fill *f, uint64_t number)
{
    const uint64_t visit = number / FILL_KEYS_N;
    if (number % FILL_KEYS_N == 0 || f->group[0] == '\0') {
        (void)snprintf(f->group, sizeof f->group, "user-%u",
                       (unsigned)(visit % f->users_n));
    }
    memcpy(f->key, "prefs/k0", sizeof "prefs/k0");
    f->key[sizeof "prefs/k" - 1] = (char)('0' + number % FILL_KEYS_N);
    f->value = (uint8_t)('0' + visit / f->users_n % 10);
    pb__path__init(&f->path);
    f->path.namespace_ = (char *)(uintptr_t)f->namespace_name;
    f->path.group = f->group;
    pb__write_order__init(&f->order);
    f->order.writer = 1;
    f->order.sequence = number + 1;
    f->order.since = f->seen;
    pb__put_key__init(&f->put);
    f->put.group = &f->path;
    f->put.key = f->key;
    f->put.value = codec_binary((struct bytes){&f->value, 1});
    f->put.writer = (char *)"0d2k5x1f6b3q";
    f->put.base_revision = f->seen;
    /* An odd factor gives each number another id, of eight bytes. */
    f->put.write_id = (number + 1) * 0x9E3779B97F4A7C15ull;
    f->put.order = number % ORDERED_EVERY == 0 ? &f->order : NULL;
    pb__command__init(&f->command);
    f->command.op_case = PB__COMMAND__OP_PUT_KEY;
    f->command.put_key = &f->put;
    return &f->command;
}
