#include "cli/dev/dev_probes.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "util/text/digits.h"

#define ROUND_MS 400

void dev_probes_init(struct dev_probes *p, const struct dev_children *children,
                     struct httpd *loop)
{
    *p = (struct dev_probes){.children = children, .loop = loop};
    for (size_t i = 0; i < DEV_CHILDREN_MAX; i++) {
        p->all[i].fd = -1;
    }
}

static void read_status(struct dev_probe *probe, const char *body)
{
    const char *role = "";
    const char *term = "";
    json_t *status = json_loads(body, 0, NULL);
    if (status != NULL &&
        json_unpack(status, "{s:{s:s,s:s}}", "self", "role", &role, "term",
                    &term) == 0 &&
        decimal_read(term, INT64_MAX, &probe->term)) {
        probe->health = DEV_UP;
        probe->leads = strcmp(role, "leader") == 0;
    }
    json_decref(status);
}

/* Judges the child by as much of its answer as has arrived. */
static void conclude(struct dev_probe *probe, const struct dev_child *child)
{
    if (probe->fd >= 0) {
        (void)close(probe->fd);
    }
    probe->fd = -1;
    probe->answer[probe->answer_n] = 0;
    probe->answer_n = 0;
    probe->health = DEV_SILENT;
    probe->leads = false;
    probe->term = 0;
    const char *body = strstr(probe->answer, "\r\n\r\n");
    if (body != NULL && child->is_node) {
        read_status(probe, body);
    } else if (body != NULL) {
        const bool ready = strncmp(probe->answer, "HTTP/1.1 200", 12) == 0;
        probe->health = ready ? DEV_UP : DEV_WAITING;
    }
}

static bool can_answer(const struct dev_child *child)
{
    return dev_child_runs(child) && child->resume_ms == 0;
}

void dev_probes_ask(struct dev_probes *p, uint64_t now_ms, uint32_t pause_ms)
{
    if (p->ended_n < p->begun_n || now_ms < p->begun_ms + pause_ms) {
        return;
    }
    p->begun_n++;
    p->begun_ms = now_ms;
    for (size_t i = 0; i < p->children->n; i++) {
        const struct dev_child *child = &p->children->all[i];
        struct dev_probe *probe = &p->all[i];
        const char *question = child->is_node ? "GET /status HTTP/1.0\r\n\r\n"
                                              : "GET /readyz HTTP/1.0\r\n\r\n";
        const uint16_t port = dev_port(
            p->children->site, child->is_node ? DEV_PORT_HTTP : DEV_PORT_RELAY,
            child->at);
        probe->fd = can_answer(child) ? dev_dial(port) : -1;
        if (probe->fd < 0 ||
            send(probe->fd, question, strlen(question), 0) < 0 ||
            !httpd_watch(p->loop, probe->fd)) {
            conclude(probe, child);
        }
    }
}

/* True if more may come. */
static bool read_more(struct dev_probe *probe)
{
    const ssize_t n = recv(probe->fd, probe->answer + probe->answer_n,
                           sizeof probe->answer - 1 - probe->answer_n, 0);
    probe->answer_n += n > 0 ? (size_t)n : 0;
    return n > 0 || (n < 0 && errno == EAGAIN);
}

void dev_probes_step(struct dev_probes *p, uint64_t now_ms)
{
    bool open = false;
    for (size_t i = 0; i < p->children->n; i++) {
        struct dev_probe *probe = &p->all[i];
        const struct dev_child *child = &p->children->all[i];
        if (!can_answer(child)) {
            probe->answer_n = 0;
            conclude(probe, child);
        } else if (probe->fd >= 0 &&
                   (!read_more(probe) || now_ms >= p->begun_ms + ROUND_MS)) {
            conclude(probe, child);
        }
        open = open || probe->fd >= 0;
    }
    p->ended_n = open ? p->ended_n : p->begun_n;
}

bool dev_probes_ready(const struct dev_probes *p, bool relays)
{
    bool led = false;
    for (size_t i = 0;
         i < (relays ? p->children->n : p->children->site->nodes_n); i++) {
        if (p->all[i].health != DEV_UP) {
            return false;
        }
        led = led || p->all[i].leads;
    }
    return led;
}

json_t *dev_probes_json(const struct dev_probes *p)
{
    static const char *const words[] = {[DEV_SILENT] = "doesn't answer",
                                        [DEV_WAITING] = "waits for the cluster",
                                        [DEV_UP] = "up"};
    json_t *all = json_array();
    for (size_t i = 0; i < p->children->n; i++) {
        const struct dev_child *child = &p->children->all[i];
        const struct dev_probe *probe = &p->all[i];
        const char *state = !dev_child_runs(child) ? "down"
                            : !can_answer(child)   ? "cut off"
                                                   : words[probe->health];
        (void)json_array_append_new(
            all,
            json_pack("{s:s,s:s,s:b,s:I}", "name", child->name, "state", state,
                      "leads", probe->leads, "term", (json_int_t)probe->term));
    }
    return all;
}
