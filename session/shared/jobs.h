/* jobs.h - finds the records of jobs (domain/jobs.h) in shared data. There is
 * no index of jobs: a walk looks for the record's key in each group. Reads
 * change nothing. */
#ifndef SESSION_SHARED_JOBS_H
#define SESSION_SHARED_JOBS_H

#include "session/registry.h"

/* Arena space that one page needs at most. */
#define JOBS_PAGE_ARENA_BYTES (512u << 10)

/* Fills one page, except for its time. The names are valid, and have the
 * registry's spelling. Returns the number of keys that it looked for. */
uint32_t registry_jobs(const struct registry *r, const Pb__GetJobs *ask,
                       struct arena *arena, Pb__JobsResult *out);

/* True if the write completes what a counted write began (session/exempt.h): it
 * records a run's outcome, or the archive page that was just written. */
bool registry_job_write_completes(const struct registry *r,
                                  const Pb__PutKey *c);

struct job_view {
    char namespace_name[NAME_BYTES_MAX + 1];
    char job[NAME_BYTES_MAX + 1];
    uint64_t overdue_ms; /* 0: it isn't overdue */
};

/* Walks the groups with data, in an order that differs between nodes. Indexes
 * go from 1 to this number. False: the index has no job, or doesn't exist. */
uint32_t registry_job_index_max(const struct registry *r);
bool registry_job_at(const struct registry *r, uint32_t at, uint64_t wall_ms,
                     struct job_view *out);

#endif
