/* cli_screen.h - draws frames of text: on a whole terminal, or plain.
 *
 * A frame never wraps or scrolls: text beyond the right or lower edge is left
 * out. Control characters become '?', so a name can't command the terminal. */
#ifndef CLI_STATUS_CLI_SCREEN_H
#define CLI_STATUS_CLI_SCREEN_H

#include <stdio.h>
#include <termios.h>

#include "util/base.h"

enum screen_style {
    STYLE_PLAIN,
    STYLE_BOLD,
    STYLE_DIM,
    STYLE_GOOD,
    STYLE_WARN,
    STYLE_BAD,
    STYLE_CHART,
};

struct screen {
    bool terminal; /* else frames have no escape sequences and no lower edge */
    bool colour;
    bool unicode;
    bool keys; /* standard input gives single keys; `before` restores it */
    struct termios before;
    /* The current frame. */
    int columns, rows;
    int column, row;
    FILE *frame;
    char *text;
    size_t text_n;
};

/* Looks at standard output, TERM, NO_COLOR and the locale's variables. */
void screen_init(struct screen *s);
/* Take the terminal, and restore it. Only if s->terminal. */
void screen_enter(struct screen *s);
void screen_leave(struct screen *s);

/* Starts a frame of the terminal's present size, and writes it at once. */
void screen_begin(struct screen *s);
void screen_end(struct screen *s);

void screen_put(struct screen *s, enum screen_style style, const char *format,
                ...) __attribute__((format(printf, 3, 4)));
/* Writes a text in `width` columns, cut or padded, and then two blanks. A
 * negative width aligns it right. */
void screen_cell(struct screen *s, enum screen_style style, int width,
                 const char *text);
/* Writes a text on as many lines as it needs, and ends the last one. */
void screen_wrap(struct screen *s, enum screen_style style, const char *text);
void screen_line(struct screen *s);
/* Returns the columns that a text takes. */
int screen_width(const char *text);

#endif
