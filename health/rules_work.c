/* Rules about the users' work: jobs that don't run, and roles that keep losing
 * their leader. */
#include <stdio.h>

#include "domain/reasons.h"
#include "health/rules.h"
#include "util/text/span.h"
#include "util/text/utf8.h"

/* Three names and the sentence around them fit into a finding. */
struct shown_name {
    char text[96];
};

static struct shown_name shown(const char *name)
{
    struct shown_name out;
    utf8_show(codec_text(name), out.text, sizeof out.text);
    return out;
}

static void examine_jobs(const Pb__Checkup *c, struct findings *f)
{
    for (size_t i = 0; i < c->n_overdue; i++) {
        const Pb__OverdueJob *job = c->overdue[i];
        struct finding like = {.kind = FINDING_JOB_OVERDUE, .has_names = true};
        (void)snprintf(like.text, sizeof like.text,
                       "The periodic job %s/%s is overdue by %s.",
                       shown(job->namespace_).text, shown(job->job).text,
                       span_text(job->overdue_ms).text);
        findings_put(f, &like, 0);
    }
    if (c->jobs_overdue > c->n_overdue) {
        const uint32_t rest_n = c->jobs_overdue - (uint32_t)c->n_overdue;
        findings_add(f, FINDING_JOB_OVERDUE, 0, "%u %speriodic %s overdue.",
                     rest_n, c->n_overdue > 0 ? "more " : "",
                     rest_n == 1 ? "job is" : "jobs are");
    }
}

static void examine_flapping(const Pb__FlappingRole *r, struct findings *f)
{
    struct finding like = {.kind = FINDING_FLAPPING, .has_names = true};
    const bool is_role = r->role[0] != '\0';
    const int n = snprintf(like.text, sizeof like.text, "%s%s%s%s/%s",
                           is_role ? "The role " : "", shown(r->role).text,
                           is_role ? " of " : "", shown(r->namespace_).text,
                           shown(r->group).text);
    (void)snprintf(
        like.text + n, sizeof like.text - (size_t)n,
        r->end_reason == END_REASON(NONE)
            ? " has no working leader: its work has paused after "
              "failures %u times in %s%s."
            : " has lost its leader %u times in %s. The last time, %s.",
        r->ends, span_text(r->span_ms).text, end_reason_text(r->end_reason));
    findings_put(f, &like, 0);
}

void rules_work(const struct cluster_status *cs, struct findings *f)
{
    const Pb__Checkup *c = cs->best->checkup;
    if (c == NULL) {
        return;
    }
    examine_jobs(c, f);
    for (size_t i = 0; i < c->n_flapping; i++) {
        examine_flapping(c->flapping[i], f);
    }
}
