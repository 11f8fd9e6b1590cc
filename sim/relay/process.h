/* process.h - what relays, pages, servers, workers and the admin have in
 * common: a process on a host of its own, which starts, ends and pauses, and
 * takes its input in turns.
 *
 *   net --process_input()--> inbox --> take() for each input, then turn()
 *
 * Its struct sim_client has the clock, the random numbers and the timer, so
 * that libbaton and the faults of clocks work as for any client. */
#ifndef SIM_RELAY_PROCESS_H
#define SIM_RELAY_PROCESS_H

#include "sim/scenario/action.h"
#include "sim/world/client.h"

/* libbaton clients of one process */
#define PROCESS_BATONS_MAX 8u
/* for one decoded frame */
#define PROCESS_ARENA_BYTES (1u << 20)

enum process_input_type {
    PROCESS_ACCEPTED, /* another host has dialled this one */
    PROCESS_UP,
    PROCESS_FRAME,
    PROCESS_DOWN,
    PROCESS_ROOM,
};

struct process_input {
    enum process_input_type type;
    struct sim_stream *stream;
    struct bytes body;
};

struct sim_process;

struct process_kind {
    size_t bytes; /* of its struct, which begins with struct sim_process */
    void (*start)(struct sim_process *p);
    /* Frees what the process had. NULL: nothing. */
    void (*end)(struct sim_process *p);
    /* Precedes each turn after SIGTERM, and sets `exits` in time. */
    void (*stop)(struct sim_process *p);
    void (*take)(struct sim_process *p, const struct process_input *in);
    /* Returns the time of the next turn, by the process's clock. */
    uint64_t (*turn)(struct sim_process *p);
};

struct process_waiting;

struct sim_process {
    struct sim_client *client;
    struct sim_world *world;
    const struct process_kind *kind;
    uint32_t number; /* among those of its kind */
    uint64_t now_ms; /* by its clock, during each function of its kind */
    bool listens;
    bool exits; /* at the end of this turn */
    struct baton *batons[PROCESS_BATONS_MAX];
    uint32_t batons_n;
    struct process_waiting *inbox;
    struct process_waiting **inbox_end;
};

struct sim_process *process_new(struct sim_world *w,
                                const struct process_kind *kind, uint32_t host);
void process_free(struct sim_process *p);
/* Applies a crash, stop, start, pause or resume. */
void process_act(struct sim_process *p, enum sim_verb verb);
/* Makes it the running process and reads its clock. Anything that acts on a
 * process outside its turn calls this first. */
void process_enter(struct sim_process *p);
/* The time of a random event that is `mean_ms` away on the average. */
uint64_t process_sometime_ms(struct sim_process *p, uint64_t mean_ms);
/* False while a scenario or the end of the run wants no new requests. */
bool process_has_load(const struct sim_process *p);
/* True with that probability, but never without load. */
bool process_chance(struct sim_process *p, uint32_t permille);

/* Sends an encoded message. False: the stream is closed or full. */
bool process_send(struct sim_process *p, struct sim_stream *s,
                  const ProtobufCMessage *m);
/* Decodes a message, which lasts until the next one of any process. */
ProtobufCMessage *process_decode(struct sim_process *p,
                                 const ProtobufCMessageDescriptor *type,
                                 struct bytes body);
/* Closes this end of the stream, if there is one, and sets *s to NULL. */
void process_close(struct sim_process *p, struct sim_stream **s);
struct sim_stream *process_dial_relay(struct sim_process *p, uint32_t relay);
/* Writes a line to the run's log, if it has one. */
void process_log(const struct sim_process *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* --- called by sim/world/ ------------------------------------------------- */

void process_turn(struct sim_process *p);
void process_input(struct sim_process *p, const struct process_input *in);
/* Returns false to refuse the stream. */
bool process_accept(struct sim_process *p, struct sim_stream *s);
/* It has opened a libbaton client, which ends with it. */
void process_opened(struct sim_process *p, struct baton *b);

/* Returns a copy of the frame that ends with a NUL. The caller frees it. */
char *process_text(struct bytes frame);

#endif
