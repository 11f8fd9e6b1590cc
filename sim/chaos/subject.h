/* subject.h - draws the world of a seed: its subject, size and timing.
 *
 * Most bugs need only a few hosts and a few kinds of fault, but those faults
 * must hit the right moment. So most worlds are small and short, and spend
 * their events on one part of the product. Large worlds look for the bugs that
 * need many hosts, many kinds of fault, or time.
 *
 * The subjects' shares of the seeds are fixed, so a seed draws the same world
 * on every machine. */
#ifndef SIM_CHAOS_SUBJECT_H
#define SIM_CHAOS_SUBJECT_H

#include "sim/world/options.h"

/* A client's queue in worlds with heavy traffic, where a few seconds of sleep
 * fill it. */
#define QUEUE_SOON_FULL (64u << 10)

const char *subject_name(enum sim_subject subject);
/* Draws all options of a run, including its features (feature.h). */
void subject_draw(uint64_t seed, struct sim_options *out);
/* Lengthens short disk reads until a node catches up at 50 KB a second, which
 * is faster than clients add data. Call it if the run's rules have a deadline
 * that may pass while a node is still receiving a snapshot. */
void subject_speed_up_catchup(struct sim_options *o);
/* Returns the time that a drawn run gets to elect a leader before its faults
 * begin. */
uint64_t subject_boot_us(const struct sim_options *o);

#endif
