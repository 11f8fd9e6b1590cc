/* hello.h - the first messages on a stream, and the proof that they come from a
 * node of this cluster.
 *
 *    peer that dials                     peer that accepts
 *      Hello(nonce d)            ---->
 *                                <----   Hello(nonce a, proof a over d, a)
 *      Hello(nonce d, proof d)   ---->   only if there is a secret
 *
 *    client: ClientRequest(hello)  ---->
 *                                  <----  ClientMessage(hello), or a refusal
 *
 * A proof is an HMAC-SHA256 with the cluster's secret over the prover's role,
 * both nonces and the prover's identity. So it can't be replayed or sent back
 * to its author. Encodings are bodies; the stream adds their length.
 *
 * The proof covers 96 bytes, with numbers as 64 bits big-endian: the label
 * "baton peer 1", padded with zeros to 16; the role (1 dials, 2 accepts);
 * the prover's nonce; the other nonce; the prover's version, cluster, node,
 * incarnation and boot. */
#ifndef TRANSPORT_HELLO_H
#define TRANSPORT_HELLO_H

#include "domain/bootstrap.h"
#include "domain/lineage.h"
#include "domain/status.h"
#include "util/arena.h"
#include "util/base.h"

#define HELLO_NONCE_BYTES    16
#define HELLO_PROOF_BYTES    32
#define HELLO_SETTINGS_BYTES 128

/* Limit for a frame before the stream is open. It bounds the memory that
 * strangers can use. */
#define HELLO_BODY_MAX 4096
/* Memory for decoding one. */
#define HELLO_ARENA_BYTES 65536

struct hello {
    uint32_t version;
    uint64_t cluster;
    uint32_t node;
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    uint8_t nonce[HELLO_NONCE_BYTES];
    uint8_t proof[HELLO_PROOF_BYTES];
    bool has_proof;
    uint64_t frame_bytes_max;
    uint32_t commands; /* newest command version that it knows */
    /* how often it wants answers (transport/stream/pulse.h); 0: it doesn't know
     * them */
    uint32_t answer_ms;
    bool checks; /* it knows checksums behind frames */
    bool mapped; /* its cluster has a cluster map */
    bool wants_members;
    bool wants_updates;
    struct bootstrap bootstrap;
    char endpoint[128];
    char http[128];
    char settings[HELLO_SETTINGS_BYTES];
};

enum hello_role {
    HELLO_DIALS = 1,
    HELLO_ACCEPTS = 2,
};

struct hello_secret {
    uint8_t bytes[256];
    size_t n; /* 0: no secret */
};

/* Reads a file with one line of 16 to 255 bytes. On failure returns false and a
 * message. */
MUST_USE bool hello_read_secret(const char *path, struct hello_secret *out,
                                char *error, size_t error_bytes);

/* Reads the same file as version 0.1.0 does, which keeps spaces and quotes
 * around the secret. n 0: that version would refuse it. */
struct hello_secret hello_read_secret_0_1(const char *path);

/* Returns false if no random bytes are available. */
MUST_USE bool hello_nonce(uint8_t out[HELLO_NONCE_BYTES]);

/* Sets h->proof, for the node that sent their_nonce. */
void hello_prove(struct hello *h, enum hello_role role,
                 const uint8_t their_nonce[HELLO_NONCE_BYTES],
                 struct bytes secret);
/* Verifies a proof for our_nonce: its author has this role and the secret. */
MUST_USE bool hello_is_proven(const struct hello *theirs, enum hello_role role,
                              const uint8_t our_nonce[HELLO_NONCE_BYTES],
                              struct bytes secret);

/* The other fields of the frame with a Hello. */
struct hello_frame {
    uint64_t id;              /* of the request */
    enum baton_status status; /* OK, or why the stream ends */
    char why[160];            /* a message, unless OK */
    bool retry;               /* Goodbye: a retry may succeed */
};

/* Encode into `out`, which has HELLO_BODY_MAX, and return the length. h may be
 * NULL only in a message (Goodbye: id 0). */
size_t hello_encode_peer(const struct hello *h, const struct hello_frame *f,
                         uint8_t *out);
size_t hello_encode_request(const struct hello *h, uint8_t *out);
size_t hello_encode_message(const struct hello *h, const struct hello_frame *f,
                            uint8_t *out);
size_t hello_encode_goodbye(enum baton_status status, const char *reason,
                            bool retry, uint8_t *out);
/* Encodes an AdminReply with a refusal. */
size_t hello_encode_admin(enum baton_status status, const char *reason,
                          uint8_t *out);

enum hello_result {
    HELLO_OK,
    HELLO_UNDECODABLE,
    HELLO_OTHER, /* a valid frame without a Hello */
};

/* Decode a frame, using `a` as scratch. Outputs are set only if OK. A refusal
 * is OK, too; then f->status and f->why have its cause. */
MUST_USE enum hello_result hello_decode_peer(struct bytes body, struct arena *a,
                                             struct hello *out,
                                             struct hello_frame *f);
MUST_USE enum hello_result hello_decode_request(struct bytes body,
                                                struct arena *a,
                                                struct hello *out,
                                                struct hello_frame *f);
MUST_USE enum hello_result hello_decode_message(struct bytes body,
                                                struct arena *a,
                                                struct hello *out,
                                                struct hello_frame *f);

/* Encodes a pulse (transport/stream/pulse.h) into HELLO_PULSE_BYTES_MAX. The
 * side that dialled asks with arrived 0; the other one answers with the number
 * of bytes that arrived. */
#define HELLO_PULSE_BYTES_MAX 24
size_t hello_encode_pulse(uint64_t arrived, uint8_t *out);
/* Encodes a message to a client that answers no request. At most
 * HELLO_PULSE_BYTES_MAX. */
size_t hello_encode_nothing(uint8_t *out);
/* Returns false for other frames. */
MUST_USE bool hello_decode_pulse(struct bytes body, struct arena *a,
                                 uint64_t *out_arrived);

#endif
