/* sentences.h - the words of a story. They contain no times, because only the
 * reader's program knows the zone. Owns no memory. */
#ifndef HEALTH_WHY_SENTENCES_H
#define HEALTH_WHY_SENTENCES_H

#include "health/why/facts.h"

struct why_sentence {
    char text[1024];
};

/* Tells a fact about `who`. For FACT_BATON, that's the grant. */
struct why_sentence sentence_of_fact(const struct fact *f, const char *who);
/* Tells the term that a FACT_BATON ends. `follows`: the sentence before has
 * given the reason. */
struct why_sentence sentence_of_loss(const struct fact *f, const char *who,
                                     bool follows);

/* Tells the beginning of a FACT_OUTAGE, and sentence_of_fact() its end. */
struct why_sentence sentence_of_outage(const struct fact *f);

/* Clauses: "it was the only candidate", "its token was revoked". */
struct why_sentence sentence_why_won(const struct fact *grant);
struct why_sentence sentence_why_ended(const struct fact *end);

/* Returns how many lost states the fact's sentence mentions. A change of holder
 * has two sentences: `is_loss` selects the one about the former holder. */
uint32_t sentence_states_lost(const struct fact *f, bool is_loss);

#endif
