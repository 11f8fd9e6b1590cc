/* probe_run.h - one probe: two devices of one user do what pages do.
 *
 * The reader connects only for the step `hear`; the writer takes the others.
 * Its tab leads a device with a random name, so several probes can share the
 * user. Its key has a time to live, in case the probe can't delete it.
 *
 * A probe leaves behind only the tombstone of its key and, with a webhook, the
 * user's device list. */
#ifndef CLI_PROBE_PROBE_RUN_H
#define CLI_PROBE_PROBE_RUN_H

#include "cli/probe/probe_url.h"
#include "proto/protocol.h"
#include "transport/tls/tls.h"

#define PROBE_NAME        "baton-probe"
#define PROBE_TOKEN_BYTES 16384

enum probe_step {
    PROBE_STEP_CONNECT,
    PROBE_STEP_UPGRADE,
    PROBE_STEP_HELLO,
    PROBE_STEP_LEAD,
    PROBE_STEP_WRITE,
    PROBE_STEP_HEAR,
    PROBE_STEP_LEAVE,
    PROBE_STEP_HOLD,
    PROBE_STEPS,
};
extern const char *const probe_step_names[PROBE_STEPS];

struct probe_plan {
    struct probe_url url;
    const char *origin;
    struct tls_identity *tls; /* NULL: the URL has no TLS */
    char token[PROBE_TOKEN_BYTES];
    const char *user;    /* canonical; another user's token ends the probe */
    uint32_t timeout_ms; /* for all steps before the hold */
    uint32_t hold_ms;    /* 0: without that step */
};

struct probe_result {
    uint32_t steps_n; /* that began. Only the last one can have failed */
    uint64_t took_us[PROBE_STEPS];
    char relays[2][NAME_BYTES_MAX + 1]; /* of the writer and the reader */
    const char *cause;                  /* static; NULL: all went well */
    char error[640];
    char warning[256]; /* also if all went well; empty: none */
};

void probe_run(const struct probe_plan *plan, struct probe_result *out);

#endif
