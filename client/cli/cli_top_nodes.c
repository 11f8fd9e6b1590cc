#include <string.h>
#include <time.h>

#include "client/cli/cli_top.h"

/* The same limits as in node/page/health.js. */
#define LAG_MAX     10000u
#define DISK_MS_MAX 1000u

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

/* Returns NULL for a node that the overview doesn't list. */
static const Pb__MemberState *member_of(const struct top *t, uint32_t id)
{
    for (size_t i = 0; t->overview != NULL && i < t->overview->n_members; i++) {
        if (t->overview->members[i]->node == id) {
            return t->overview->members[i];
        }
    }
    return NULL;
}

static bool is_down(const struct top *t, const Pb__MemberState *m)
{
    return !m->connected || m->silent_ms > t->overview->election_ms;
}

struct top_health {
    uint32_t voters_n;
    uint32_t up_n; /* of the voters */
    bool degraded;
    bool alarmed;
};

static struct top_health judge(const struct top *t)
{
    struct top_health h = {0};
    for (size_t i = 0; t->overview != NULL && i < t->overview->n_members; i++) {
        const Pb__MemberState *m = t->overview->members[i];
        const bool up = !is_down(t, m) && strcmp(m->role, "quarantined") != 0;
        h.voters_n += m->voter != 0;
        h.up_n += m->voter && up;
        h.degraded = h.degraded || !up || (m->measured && m->lag > LAG_MAX);
    }
    for (size_t i = 0; i < t->view.nodes_n; i++) {
        const struct view_node *n = &t->view.nodes[i];
        h.alarmed = h.alarmed || (n->status != NULL &&
                                  (n->status->n_alarms > 0 ||
                                   n->status->self->disk_ms > DISK_MS_MAX));
        h.degraded = h.degraded ||
                     (t->overview == NULL && n->status == NULL && !n->hidden);
    }
    return h;
}

static void draw_without_leader(struct screen *s, const struct top *t,
                                struct top_health h)
{
    char text[320];
    const uint32_t needed = h.voters_n / 2 + 1;
    screen_put(s, STYLE_BAD, "NO LEADER");
    if (h.voters_n == 0) {
        screen_wrap(s, STYLE_PLAIN, "  The figures below may be old.");
        return;
    }
    screen_put(s, STYLE_BAD, " for %s  ", cli_span(t->overview->leaderless_ms));
    (void)snprintf(
        text, sizeof text,
        "Node %u reaches %u of %u voters, and a leader needs %u. %s The "
        "figures below may be old.",
        t->view.best->node, h.up_n, h.voters_n, needed,
        h.up_n >= needed ? "If no election succeeds soon, read the nodes' logs."
                         : "Start the others, or repair the network; if they "
                           "are lost, see recovery.md in the manual.");
    screen_wrap(s, STYLE_PLAIN, text);
}

static void draw_verdict(struct screen *s, const struct top *t)
{
    const struct top_health h = judge(t);
    if (view_refusal(&t->view) != NULL) {
        screen_put(s, STYLE_BAD, "REFUSED  ");
        screen_wrap(s, STYLE_PLAIN, view_refusal(&t->view));
        return;
    }
    if (t->view.best == NULL) {
        screen_put(s, STYLE_BAD, "NO NODE ANSWERS  ");
        screen_wrap(s, STYLE_PLAIN,
                    "Is the cluster running, and are the endpoints right "
                    "(--endpoints, BATON_ENDPOINTS)?");
        return;
    }
    if (t->view.leader == 0) {
        draw_without_leader(s, t, h);
        return;
    }
    screen_put(s,
               h.alarmed    ? STYLE_BAD
               : h.degraded ? STYLE_WARN
                            : STYLE_GOOD,
               "%s",
               h.alarmed    ? "NEEDS ATTENTION"
               : h.degraded ? "DEGRADED"
                            : "HEALTHY");
    screen_put(s, STYLE_PLAIN, "  Node %u leads in term %llu.", t->view.leader,
               (unsigned long long)t->view.best->self->term);
    const uint32_t needed = h.voters_n / 2 + 1;
    if (h.up_n > needed) {
        screen_put(s, STYLE_PLAIN, " Voters up: %u of %u; %u may fail.", h.up_n,
                   h.voters_n, h.up_n - needed);
    } else if (h.voters_n > 0) {
        screen_put(s, STYLE_PLAIN, " Voters up: %u of %u; none may fail.",
                   h.up_n, h.voters_n);
    }
    screen_line(s);
}

/* True if one of the first `nodes_n` nodes has this alarm. */
static bool is_raised(const struct view *v, size_t nodes_n, const char *text)
{
    for (size_t i = 0; i < nodes_n; i++) {
        const Pb__StatusResult *status = v->nodes[i].status;
        for (size_t j = 0; status != NULL && j < status->n_alarms; j++) {
            if (strcmp(status->alarms[j], text) == 0) {
                return true;
            }
        }
    }
    return false;
}

static void draw_alarms(struct screen *s, const struct view *v)
{
    for (size_t i = 0; i < v->nodes_n; i++) {
        const Pb__StatusResult *status = v->nodes[i].status;
        for (size_t j = 0; status != NULL && j < status->n_alarms; j++) {
            if (!is_raised(v, i, status->alarms[j])) {
                screen_put(s, STYLE_BAD, "ALARM on node %u: ", status->node);
                screen_wrap(s, STYLE_PLAIN, status->alarms[j]);
            }
        }
    }
}

/* --- the nodes ------------------------------------------------------------ */

struct node_columns {
    int id, endpoint, role, term, applied, lag, up;
};

static uint64_t lag_of(const struct view *v, const Pb__NodeStatus *node)
{
    const uint64_t commit = v->best->self->commit;
    return commit - min_u64(node->applied, commit);
}

static void draw_node(struct screen *s, const struct top *t,
                      const struct view_node *n, const struct node_columns *w)
{
    const Pb__MemberState *m = member_of(t, n->id);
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
    const uint64_t lag = lag_of(&t->view, self);
    screen_cell(s,
                self->quarantined         ? STYLE_BAD
                : n->id == t->view.leader ? STYLE_GOOD
                : n->status->leader == 0  ? STYLE_WARN
                                          : STYLE_PLAIN,
                w->role, self->role);
    screen_cell(s, STYLE_PLAIN, w->term, top_count(self->term).text);
    screen_cell(s, STYLE_PLAIN, w->applied, top_count(self->applied).text);
    screen_cell(s, lag > LAG_MAX ? STYLE_WARN : STYLE_PLAIN, w->lag,
                top_count(lag).text);
    screen_cell(s, STYLE_PLAIN, w->up, cli_span(self->uptime_ms));
    if (self->disk_ms > DISK_MS_MAX) {
        screen_put(s, STYLE_BAD, "disk hangs for %s ", cli_span(self->disk_ms));
    }
    if (m != NULL && is_down(t, m)) {
        screen_put(s, STYLE_BAD, "cut off from node %u ", t->overview->seen_by);
    }
    screen_put(s, STYLE_WARN, "%s",
               self->note[0] != 0 || m == NULL ? self->note : m->note);
}

static int wider(int width, const char *text)
{
    return screen_width(text) > width ? screen_width(text) : width;
}

static void draw_table(struct screen *s, const struct top *t)
{
    const struct view *v = &t->view;
    struct node_columns w = {4, 8, 11, -4, -7, -3, -7};
    for (size_t i = 0; i < v->nodes_n; i++) {
        const Pb__StatusResult *status = v->nodes[i].status;
        w.id = wider(w.id, top_count(v->nodes[i].id).text);
        w.endpoint = wider(w.endpoint, v->nodes[i].address);
        if (status != NULL) {
            w.term = -wider(-w.term, top_count(status->self->term).text);
            w.lag = -wider(-w.lag, top_count(lag_of(v, status->self)).text);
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
    for (size_t i = 0; i < v->nodes_n; i++) {
        if (!v->nodes[i].hidden) {
            draw_node(s, t, &v->nodes[i], &w);
            screen_line(s);
        }
    }
}

void top_draw_nodes(struct screen *s, const struct top *t)
{
    screen_put(s, STYLE_BOLD, "%s",
               t->overview != NULL ? t->overview->cluster_name : "Baton");
    screen_put(s, STYLE_DIM, "  %s%s",
               top_clock((uint64_t)time(NULL) * 1000).text,
               s->keys ? "  q quits" : "");
    screen_line(s);
    draw_verdict(s, t);
    draw_alarms(s, &t->view);
    screen_line(s);
    draw_table(s, t);
}
