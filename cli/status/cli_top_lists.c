#include <string.h>

#include "cli/cli_roles.h"
#include "cli/status/cli_top.h"
#include "client/names/slot_names.h"

#define LABEL_COLUMNS 11
#define VALUE_COLUMNS 9
#define CELLS_MAX     256

/* --- charts --------------------------------------------------------------- */

enum top_figure {
    FIGURE_SESSIONS,
    FIGURE_GRANTS,
    FIGURE_REQUESTS,
    FIGURE_ENTRIES,
    FIGURE_LAG,
    FIGURE_DISK,
    FIGURES_N,
};

/* `least` is the lowest top of the scale, so that noise stays small. */
static const struct {
    const char *label;
    double least;
} figures[] = {
    [FIGURE_SESSIONS] = {"sessions", 4},   [FIGURE_GRANTS] = {"grants/min", 20},
    [FIGURE_REQUESTS] = {"requests/s", 2}, [FIGURE_ENTRIES] = {"entries/s", 2},
    [FIGURE_LAG] = {"lag", 100},           [FIGURE_DISK] = {"disk ms", 2},
};

static double figure_of(const Pb__Sample *sample, enum top_figure figure)
{
    const double seconds = (double)max_u64(sample->span_ms, 1) / 1000;
    switch (figure) {
    case FIGURE_SESSIONS:
        return sample->sessions;
    case FIGURE_GRANTS:
        return sample->grants / seconds * 60;
    case FIGURE_REQUESTS:
        return sample->requests / seconds;
    case FIGURE_ENTRIES:
        return sample->entries / seconds;
    case FIGURE_LAG:
        return sample->lag;
    case FIGURE_DISK:
    case FIGURES_N:
        break;
    }
    return sample->disk_us / 1000.0;
}

/* Each cell shows the highest of its samples, in red if the node had no leader
 * for a part of that time. */
static void draw_bars(struct screen *s, const Pb__Overview *o,
                      enum top_figure figure, size_t space)
{
    static const char *const bars[2][8] = {
        {"_", ".", ",", "-", "=", "+", "*", "#"},
        {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"}};
    double cells[CELLS_MAX] = {0};
    bool lost[CELLS_MAX] = {false};
    double top = figures[figure].least;
    const size_t cells_n = min_u64(space, o->n_samples);
    for (size_t i = 0; i < o->n_samples; i++) {
        const Pb__Sample *sample = o->samples[i];
        const size_t at = i * cells_n / o->n_samples;
        const double value = figure_of(sample, figure);
        cells[at] = value > cells[at] ? value : cells[at];
        top = value > top ? value : top;
        lost[at] =
            lost[at] || (sample->leaderless_ms > 0 && sample->number > 0);
    }
    screen_put(s, STYLE_PLAIN, "%*s", (int)(space - cells_n), "");
    for (size_t i = 0; i < cells_n; i++) {
        screen_put(s, lost[i] ? STYLE_BAD : STYLE_CHART, "%s",
                   bars[s->unicode][(size_t)(cells[i] / top * 7.99)]);
    }
}

static void draw_figure(struct screen *s, const struct top *t,
                        enum top_figure figure, int columns)
{
    const Pb__Overview *o = t->past;
    const int space = columns - LABEL_COLUMNS - VALUE_COLUMNS - 4;
    struct top_text value = {"-"};
    if (figure == FIGURE_SESSIONS) {
        value = top_count(t->cluster_status.best->sessions);
    } else if (o->n_samples > 0) {
        const double last = figure_of(o->samples[o->n_samples - 1], figure);
        value = top_count((uint64_t)last);
        if (last > 0 && last < 10 && figure != FIGURE_LAG) {
            (void)snprintf(value.text, sizeof value.text, "%.1f", last);
        }
    }
    screen_cell(s, STYLE_PLAIN, LABEL_COLUMNS, figures[figure].label);
    screen_cell(s, STYLE_BOLD, -VALUE_COLUMNS, value.text);
    if (space > 0) {
        draw_bars(s, o, figure, min_u64((uint64_t)space, CELLS_MAX));
    }
}

static void draw_charts(struct screen *s, const struct top *t)
{
    const Pb__Overview *o = t->past;
    const bool pairs = s->columns >= 80;
    screen_line(s);
    screen_put(s, STYLE_DIM, "THE LAST %s ON NODE %u",
               cli_span(o->n_samples * o->sample_ms), t->past_node);
    screen_line(s);
    for (int i = 0; i < FIGURES_N; i++) {
        draw_figure(s, t, (enum top_figure)i,
                    pairs ? (s->columns - 3) / 2 : s->columns);
        if (pairs && i % 2 == 0) {
            screen_put(s, STYLE_PLAIN, "   ");
        } else {
            screen_line(s);
        }
    }
}

/* --- lists ---------------------------------------------------------------- */

/* Starts a list with an empty line. False: there is no space for it. */
static bool begin_list(struct screen *s, size_t count)
{
    if (count == 0 || s->rows - s->row < 3) {
        return false;
    }
    screen_line(s);
    return true;
}

static void draw_batons(struct screen *s, const Pb__StatusResult *status,
                        size_t count)
{
    /* The widest epoch, and at least the heading. */
    const int epoch =
        snprintf(NULL, 0, "%5llu", (unsigned long long)status->self->applied);
    const int names = (s->columns > 110 ? 110 : s->columns) - epoch - 14;
    const int each = names < 16 ? 8 : names / 2;
    char text[64];
    if (!begin_list(s, count)) {
        return;
    }
    (void)snprintf(text, sizeof text, "BATONS: %s",
                   top_count(status->n_batons + status->batons_more).text);
    screen_cell(s, STYLE_DIM, each, text);
    screen_cell(s, STYLE_DIM, each, "HOLDER");
    screen_cell(s, STYLE_DIM, -epoch, "EPOCH");
    screen_put(s, STYLE_DIM, "HELD FOR");
    screen_line(s);
    for (size_t i = 0; i < count; i++) {
        const Pb__HeldBaton *b = status->batons[i];
        (void)snprintf(text, sizeof text, "%llu", (unsigned long long)b->epoch);
        screen_cell(s, STYLE_PLAIN, each, cli_roles_baton(b));
        screen_cell(s, STYLE_PLAIN, each, b->holder);
        screen_cell(s, STYLE_PLAIN, -epoch, text);
        screen_put(s, STYLE_PLAIN, "%8s", cli_span(b->since_ms));
        screen_line(s);
    }
}

static enum screen_style style_of(const Pb__Event *e)
{
    switch ((int)e->kind) {
    case PB__EVENT_KIND__GRANTED:
        return STYLE_GOOD;
    case PB__EVENT_KIND__CLAIM_REJECTED:
        return STYLE_BAD;
    case PB__EVENT_KIND__VACATED:
    case PB__EVENT_KIND__SESSION_DETACHED:
    case PB__EVENT_KIND__HANDOFF_FAILED:
    case PB__EVENT_KIND__DEMOTED:
        return STYLE_WARN;
    default:
        return STYLE_PLAIN;
    }
}

static void put_subject(struct screen *s, const Pb__Event *e)
{
    const bool of_scope = e->kind == PB__EVENT_KIND__GRANTED ||
                          e->kind == PB__EVENT_KIND__VACATED ||
                          e->kind == PB__EVENT_KIND__CLAIM_REJECTED;
    if (e->contender != NULL) {
        const struct contender_text text =
            contender_text(e->namespace_, e->group, e->contender);
        screen_put(s, STYLE_PLAIN, "%s %s", text.scope,
                   e->session != 0 ? text.holder : "vacant");
        return;
    }
    if (e->group[0] == 0) {
        screen_put(s, STYLE_PLAIN, "%s",
                   e->namespace_[0] != 0 ? e->namespace_ : e->text);
        return;
    }
    screen_put(s, STYLE_PLAIN, "%s/%s", e->namespace_, e->group);
    if (of_scope && !e->group_scope) {
        screen_put(s, STYLE_PLAIN, "/%s", e->device);
    }
    if (e->tab[0] != 0) {
        screen_put(s, STYLE_PLAIN, " %s/%s", e->device, e->tab);
    }
}

static void draw_event(struct screen *s, const Pb__Event *e)
{
    screen_cell(s, STYLE_DIM, 8, top_clock(e->wall_ms).text);
    screen_cell(s, style_of(e), 16,
                cli_enum(&pb__event_kind__descriptor, (int)e->kind));
    put_subject(s, e);
    if (e->kind == PB__EVENT_KIND__GRANTED) {
        screen_put(s, STYLE_DIM, "  epoch %llu, %s",
                   (unsigned long long)e->epoch,
                   cli_enum(&pb__grant_reason__descriptor, (int)e->reason));
    } else if (e->cause != PB__CAUSE__CAUSE_NONE &&
               e->cause != PB__CAUSE__CAUSE_CLOSED) {
        screen_put(s, STYLE_DIM, "  %s",
                   cli_enum(&pb__cause__descriptor, (int)e->cause));
    }
    if (e->actor[0] != 0) {
        screen_put(s, STYLE_DIM, "  by %s", e->actor);
    }
    screen_line(s);
}

static void draw_claim(struct screen *s, const Pb__Event *e)
{
    screen_cell(s, STYLE_DIM, 8, top_clock(e->wall_ms).text);
    screen_put(s, STYLE_BAD, "false claim  ");
    put_subject(s, e);
    for (size_t i = 0; i < e->n_claims; i++) {
        const Pb__ClaimEvidence *c = e->claims[i];
        screen_put(s, STYLE_DIM, "%s epoch %llu%s%s",
                   i == 0 ? "  refused" : "; current",
                   (unsigned long long)c->epoch,
                   c->relay[0] != 0 ? " via " : "", c->relay);
    }
    screen_line(s);
}

static void draw_election(struct screen *s, const Pb__RaftElection *e)
{
    screen_cell(s, STYLE_DIM, 8, top_clock(e->wall_ms).text);
    screen_put(s, STYLE_PLAIN, "node %u leads in term %llu", e->leader,
               (unsigned long long)e->term);
    if (e->previous != 0) {
        screen_put(s, STYLE_DIM, "  after node %u and a gap of %s", e->previous,
                   cli_span(e->gap_ms));
    }
    screen_line(s);
}

/* Returns how many of `count` items fit into a part of the remaining rows. */
static size_t share(const struct screen *s, size_t count, int part)
{
    const int rows = (s->rows - s->row) / part - 2;
    return min_u64(count, rows < 1 ? 1 : (uint64_t)rows);
}

static void draw_rare(struct screen *s, const Pb__Overview *o)
{
    const size_t elections_n = share(s, o->n_elections, 6);
    const size_t claims_n = share(s, o->n_claims, 6);
    if (!begin_list(s, elections_n + claims_n)) {
        return;
    }
    screen_put(s, STYLE_DIM, "RAFT ELECTIONS%s",
               claims_n > 0 ? " AND FALSE CLAIMS" : "");
    screen_line(s);
    for (size_t i = 0; i < elections_n; i++) {
        draw_election(s, o->elections[i]);
    }
    for (size_t i = 0; i < claims_n; i++) {
        draw_claim(s, o->claims[i]);
    }
}

/* A slot's own events contain only hashes. As on the node's page, the list
 * omits its sessions, and the grants that a ROLE_CHANGED reports by name. */
static bool is_slot_detail(const Pb__Overview *o, const Pb__Event *e)
{
    const bool moves = e->kind == PB__EVENT_KIND__GRANTED ||
                       e->kind == PB__EVENT_KIND__VACATED;
    bool is_detail = e->kind >= PB__EVENT_KIND__SESSION_OPENED &&
                     e->kind <= PB__EVENT_KIND__SESSION_CLOSED;
    for (size_t i = 0; moves && i < o->n_events; i++) {
        is_detail |= o->events[i]->contender != NULL &&
                     o->events[i]->revision == e->revision;
    }
    return is_detail && slot_names_is_group(e->group);
}

void top_draw_lists(struct screen *s, const struct top *t)
{
    const Pb__Overview *o = t->cluster_status.overview;
    if (o != NULL) {
        draw_charts(s, t);
        draw_rare(s, t->past);
    }
    draw_batons(s, t->cluster_status.best,
                share(s, t->cluster_status.best->n_batons, o == NULL ? 1 : 2));
    if (o != NULL && begin_list(s, o->n_events)) {
        screen_put(s, STYLE_DIM, "AS IT HAPPENS");
        screen_line(s);
        for (size_t i = 0; i < o->n_events; i++) {
            if (!is_slot_detail(o, o->events[i])) {
                draw_event(s, o->events[i]);
            }
        }
    }
}
