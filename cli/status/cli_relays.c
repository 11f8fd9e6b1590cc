#include "cli/status/cli_relays.h"

#include "cli/cli.h"
#include "util/text/span.h"

#define COLUMNS 8
#define DAY_MS  ((uint64_t)86400000)
/* On a terminal, the charts need the rest of the screen. */
#define DRAWN_MAX 6u

static const char *const heads[COLUMNS] = {"RELAY",       "STATE",   "VERSION",
                                           "CONNECTIONS", "LAG",     "LINKS",
                                           "UP",          "TLS ENDS"};

struct relay_cells {
    char text[COLUMNS][NAME_BYTES_MAX + 1];
};

static struct span_text long_span(uint64_t ms)
{
    struct span_text out = span_text(ms);
    if (ms >= 2 * DAY_MS) {
        (void)snprintf(out.text, sizeof out.text, "%llu days",
                       (unsigned long long)(ms / DAY_MS));
    }
    return out;
}

static struct relay_cells cells_of(const struct relay_rows *rows, uint32_t at)
{
    const struct relay_row *row = &rows->all[at];
    const Pb__RelayReport *r = relay_row_report(row);
    const uint64_t ends_ms = relay_row_ends_ms(row);
    struct relay_cells c = {{"", "", "-", "-", "-", "-", "-", "-"}};
    const size_t n = sizeof c.text[0];
    (void)snprintf(c.text[0], n, "%s", relay_row_name(row).text);
    (void)snprintf(c.text[1], n, "%s", relay_row_state(row));
    if (relay_row_version(row)[0] != '\0') {
        (void)snprintf(c.text[2], n, "%s", relay_row_version(row));
    }
    if (r != NULL) {
        (void)snprintf(c.text[3], n, "%u", r->connections);
        (void)snprintf(c.text[4], n, "%s", cli_span(r->lag_ms));
        (void)snprintf(c.text[5], n, "%u/%u", r->peers_connected, r->peers);
        (void)snprintf(c.text[6], n, "%s", long_span(r->uptime_ms).text);
    }
    if (ends_ms > rows->wall_ms) {
        (void)snprintf(c.text[7], n, "in %s",
                       long_span(ends_ms - rows->wall_ms).text);
    } else if (ends_ms != 0) {
        (void)snprintf(c.text[7], n, "ended");
    }
    return c;
}

void relays_print(const struct cluster_status *cs, FILE *to)
{
    struct relay_rows rows;
    health_relays(cs, &rows);
    if (rows.n == 0) {
        return;
    }
    struct cli_table *t = cli_table_make(heads, COLUMNS);
    for (uint32_t i = 0; i < rows.n; i++) {
        const struct relay_cells c = cells_of(&rows, i);
        for (int j = 0; j < COLUMNS; j++) {
            cli_table_add(t, "%s", c.text[j]);
        }
    }
    (void)fprintf(to, "\n");
    cli_table_print(t, to);
    cli_table_free(t);
    if (rows.incomplete) {
        (void)fprintf(to, "The nodes have no space to list further relays.\n");
    }
}

static enum screen_style style_of(enum relay_state state)
{
    return state == RELAY_STATE_READY      ? STYLE_GOOD
           : state >= RELAY_STATE_VANISHED ? STYLE_BAD
                                           : STYLE_WARN;
}

void relays_draw(const struct cluster_status *cs, struct screen *s)
{
    struct relay_rows rows;
    struct relay_cells cells[DRAWN_MAX];
    int widths[COLUMNS];
    health_relays(cs, &rows);
    const uint32_t n = (uint32_t)min_u64(rows.n, DRAWN_MAX);
    if (n == 0) {
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        cells[i] = cells_of(&rows, i);
    }
    screen_line(s);
    for (int j = 0; j < COLUMNS; j++) {
        widths[j] = screen_width(heads[j]);
        for (uint32_t i = 0; i < n; i++) {
            const int width = screen_width(cells[i].text[j]);
            widths[j] = width > widths[j] ? width : widths[j];
        }
        screen_cell(s, STYLE_DIM, widths[j], heads[j]);
    }
    screen_line(s);
    for (uint32_t i = 0; i < n; i++) {
        for (int j = 0; j < COLUMNS; j++) {
            screen_cell(s, j == 1 ? style_of(rows.all[i].state) : STYLE_PLAIN,
                        widths[j], cells[i].text[j]);
        }
        screen_line(s);
    }
    if (rows.n > n) {
        screen_put(s, STYLE_DIM, "and %u more in baton status", rows.n - n);
        screen_line(s);
    }
}
