/* queue.h - the simulation's events in order of time. Simulated time is the
 * time of the last event taken. Events of the same time keep the order in which
 * they were added, so a run has one total order. */
#ifndef SIM_WORLD_QUEUE_H
#define SIM_WORLD_QUEUE_H

#include "util/growing.h"

struct sim_event {
    uint64_t at_us;
    void (*happen)(void *arg, uint64_t a, uint64_t b);
    void *arg;
    uint64_t a;
    uint64_t b;
    uint32_t *place; /* of a timer, which has one event at a time; else NULL */
};

struct sim_queue {
    struct heap heap; /* ids: the event's number * SIM_EVENTS_MAX + its slot */
    uint64_t numbers;
    struct sim_event *slots;
    uint32_t *free; /* slots: [0 .. free_n) */
    uint32_t free_n;
    uint32_t slots_n;
};

/* The event replaces the one at *e->place. The queue updates *e->place until
 * the event is taken or dropped. */
void sim_queue_put(struct sim_queue *q, const struct sim_event *e);
/* Stops the timer if it's set. */
void sim_queue_drop(struct sim_queue *q, uint32_t *place);
/* Takes out the next event until that time. False: there's none. */
bool sim_queue_take(struct sim_queue *q, uint64_t until_us,
                    struct sim_event *out);
void sim_queue_fini(struct sim_queue *q);

#endif
