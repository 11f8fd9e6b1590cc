#include <string.h>
#include <time.h>

#include "cli/status/cli_top.h"
#include "health/health.h"

/* More would push the nodes off the screen. */
#define FINDINGS_SHOWN 4u

struct top_text top_count(uint64_t n)
{
    struct top_text out = {""};
    char digits[24];
    const int length =
        snprintf(digits, sizeof digits, "%llu", (unsigned long long)n);
    for (int i = 0, at = 0; i < length; i++) {
        if (i > 0 && (length - i) % 3 == 0) {
            out.text[at++] = ',';
        }
        out.text[at++] = digits[i];
    }
    return out;
}

struct top_text top_clock(uint64_t wall_ms)
{
    struct top_text out = {"--:--:--"};
    const time_t seconds = (time_t)(wall_ms / 1000);
    struct tm local;
    if (localtime_r(&seconds, &local) != NULL) {
        (void)strftime(out.text, sizeof out.text, "%H:%M:%S", &local);
    }
    return out;
}

/* --- the verdict ---------------------------------------------------------- */

static void draw_verdict(struct screen *s, const struct cluster_status *cs)
{
    struct findings f = {.wanted = FINDINGS_OF_STATUS};
    const struct health h = health_examine(cs, &f);
    screen_put(s,
               h.level == HEALTH_GOOD       ? STYLE_GOOD
               : h.level == HEALTH_DEGRADED ? STYLE_WARN
                                            : STYLE_BAD,
               "%s  ", h.word);
    screen_wrap(s, STYLE_PLAIN, h.text);
    const uint32_t shown_n =
        s->keys ? (uint32_t)min_u64(f.n, FINDINGS_SHOWN) : f.n;
    for (const struct finding *one = f.all; one < f.all + shown_n; one++) {
        const bool critical =
            strcmp(finding_type(one->kind)->level, "critical") == 0;
        screen_put(s, critical ? STYLE_BAD : STYLE_WARN,
                   "%s: ", finding_title(one).text);
        screen_wrap(s, STYLE_PLAIN, one->text);
    }
    if (f.n + f.more_n > shown_n) {
        screen_put(s, STYLE_DIM, "... and %u more: baton doctor",
                   f.n + f.more_n - shown_n);
        screen_line(s);
    }
}

/* --- the nodes ------------------------------------------------------------ */

struct node_columns {
    int id, endpoint, role, term, applied, lag, up;
};

static void draw_node(struct screen *s, const struct top *t,
                      const struct status_node *n, const struct node_columns *w)
{
    char id[16];
    (void)snprintf(id, sizeof id, "%u", n->id);
    screen_cell(s, STYLE_BOLD, w->id, n->id == 0 ? "-" : id);
    screen_cell(s, STYLE_PLAIN, w->endpoint, n->address);
    if (n->status == NULL) {
        screen_cell(s, STYLE_BAD, w->role, "unreachable");
        screen_put(s, STYLE_DIM, "%s", n->why);
        return;
    }
    const Pb__NodeStatus *self = n->status->self;
    const uint64_t lag = health_lag(&t->cluster_status, self);
    screen_cell(s,
                self->quarantined                   ? STYLE_BAD
                : n->id == t->cluster_status.leader ? STYLE_GOOD
                : n->status->leader == 0            ? STYLE_WARN
                                                    : STYLE_PLAIN,
                w->role, self->role);
    screen_cell(s, STYLE_PLAIN, w->term, top_count(self->term).text);
    screen_cell(s, STYLE_PLAIN, w->applied, top_count(self->applied).text);
    screen_cell(s, lag > HEALTH_LAG_MAX ? STYLE_WARN : STYLE_PLAIN, w->lag,
                top_count(lag).text);
    screen_cell(s, STYLE_PLAIN, w->up, cli_span(self->uptime_ms));
    const struct health_note note = health_note(&t->cluster_status, n);
    if (note.trouble[0] != '\0') {
        screen_put(s, STYLE_BAD, "%s ", note.trouble);
    }
    screen_put(s, STYLE_WARN, "%s", note.note);
}

static int wider(int width, const char *text)
{
    return screen_width(text) > width ? screen_width(text) : width;
}

static void draw_table(struct screen *s, const struct top *t)
{
    const struct cluster_status *cs = &t->cluster_status;
    struct node_columns w = {4, 8, 11, -4, -7, -3, -7};
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *status = cs->nodes[i].status;
        w.id = wider(w.id, top_count(cs->nodes[i].id).text);
        w.endpoint = wider(w.endpoint, cs->nodes[i].address);
        if (status != NULL) {
            w.term = -wider(-w.term, top_count(status->self->term).text);
            w.lag =
                -wider(-w.lag, top_count(health_lag(cs, status->self)).text);
            w.applied =
                -wider(-w.applied, top_count(status->self->commit).text);
        }
    }
    w.endpoint = w.endpoint > s->columns / 3 ? s->columns / 3 : w.endpoint;
    screen_cell(s, STYLE_DIM, w.id, "NODE");
    screen_cell(s, STYLE_DIM, w.endpoint, "ENDPOINT");
    screen_cell(s, STYLE_DIM, w.role, "ROLE");
    screen_cell(s, STYLE_DIM, w.term, "TERM");
    screen_cell(s, STYLE_DIM, w.applied, "APPLIED");
    screen_cell(s, STYLE_DIM, w.lag, "LAG");
    screen_cell(s, STYLE_DIM, w.up, "UP");
    screen_put(s, STYLE_DIM, "NOTE");
    screen_line(s);
    for (size_t i = 0; i < cs->nodes_n; i++) {
        if (!cs->nodes[i].hidden) {
            draw_node(s, t, &cs->nodes[i], &w);
            screen_line(s);
        }
    }
}

void top_draw_nodes(struct screen *s, const struct top *t)
{
    screen_put(s, STYLE_BOLD, "%s",
               t->cluster_status.overview != NULL
                   ? t->cluster_status.overview->cluster_name
                   : "Baton");
    screen_put(s, STYLE_DIM, "  %s%s",
               top_clock((uint64_t)time(NULL) * 1000).text,
               s->keys ? "  q quits" : "");
    screen_line(s);
    draw_verdict(s, &t->cluster_status);
    screen_line(s);
    draw_table(s, t);
}
