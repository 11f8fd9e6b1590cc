/* load_fill.c - gives users their settings (fill.h), on a cluster at 127.0.0.1.
 *
 *     load fill PORT NAMESPACE USERS FROM TO
 *
 * PORT is the Raft leader's. FROM and TO count rounds, and may have fractions:
 * "0 1" writes each key once, and "1 10" changes it nine more times. Prints the
 * number of writes and their time as JSON. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/bench/fill.h"
#include "tests/bench/wire.h"

#define IN_FLIGHT 4000u

int fill_run(int argc, char **argv)
{
    if (argc != 6) {
        load_fail("usage", "load fill PORT NAMESPACE USERS FROM TO");
    }
    struct fill fill = {.namespace_name = argv[2],
                        .users_n = (uint32_t)strtoul(argv[3], NULL, 10)};
    const double round_n = (double)fill.users_n * FILL_KEYS_N;
    const uint64_t from = (uint64_t)(strtod(argv[4], NULL) * round_n);
    const uint64_t to = (uint64_t)(strtod(argv[5], NULL) * round_n);
    const uint64_t begun_us = load_now_us();
    struct wire *stream = wire_open((uint16_t)strtoul(argv[1], NULL, 10));
    wire_open_lease(stream);
    struct wire_lease lease = {.id = wire_reply(stream, NULL)};
    fill.seen = lease.id;
    for (uint64_t number = from; number < to || lease.answered < lease.sent;) {
        if (number < to && lease.sent - lease.answered < IN_FLIGHT) {
            wire_command(stream, &lease, fill_write(&fill, number++));
        } else {
            fill.seen = wire_reply(stream, &lease);
        }
    }
    wire_close_lease(stream, &lease);
    wire_close(stream);
    printf("{\"writes\":%" PRIu64 ",\"took_us\":%" PRIu64 "}\n",
           to - min_u64(from, to), load_now_us() - begun_us);
    return 0;
}
