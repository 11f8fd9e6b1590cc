#include "cli/status/cli_screen.h"

#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unictype.h>
#include <unistd.h>
#include <uniwidth.h>

#include "proto/codec.h"
#include "util/text/utf8.h"

#define PLAIN_COLUMNS 120

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value == NULL || value[0] == 0 ? NULL : value;
}

static bool locale_is_utf8(void)
{
    static const char *const names[] = {"LC_ALL", "LC_CTYPE", "LANG"};
    for (size_t i = 0; i < countof(names); i++) {
        const char *value = variable(names[i]);
        if (value != NULL) {
            return strcasestr(value, "utf-8") != NULL ||
                   strcasestr(value, "utf8") != NULL;
        }
    }
    return false;
}

void screen_init(struct screen *s)
{
    const char *term = variable("TERM");
    *s = (struct screen){.unicode = locale_is_utf8()};
    s->terminal = isatty(STDOUT_FILENO) != 0 &&
                  (term == NULL || strcmp(term, "dumb") != 0);
    s->colour = s->terminal && variable("NO_COLOR") == NULL;
}

void screen_enter(struct screen *s)
{
    s->keys = tcgetattr(STDIN_FILENO, &s->before) == 0;
    if (s->keys) {
        struct termios single = s->before;
        single.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        single.c_cc[VMIN] = 1;
        single.c_cc[VTIME] = 0;
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &single);
    }
    /* The alternate screen, without a cursor and without wrapping. */
    (void)fputs("\x1b[?1049h\x1b[?25l\x1b[?7l", stdout);
    (void)fflush(stdout);
}

void screen_leave(struct screen *s)
{
    if (s->keys) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &s->before);
    }
    (void)fputs("\x1b[?7h\x1b[?25h\x1b[?1049l", stdout);
    (void)fflush(stdout);
}

void screen_begin(struct screen *s)
{
    struct winsize size = {0};
    const bool known = s->terminal &&
                       ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 &&
                       size.ws_row > 0 && size.ws_col > 0;
    s->columns = known ? size.ws_col : s->terminal ? 80 : PLAIN_COLUMNS;
    s->rows = known ? size.ws_row : s->terminal ? 24 : INT_MAX;
    s->column = 0;
    s->row = 0;
    s->frame = open_memstream(&s->text, &s->text_n);
    ASSERT(s->frame != NULL);
    (void)fputs(s->terminal ? "\x1b[H\x1b[K" : "", s->frame);
}

void screen_end(struct screen *s)
{
    if (s->terminal && s->row < s->rows) {
        (void)fputs("\x1b[J", s->frame);
    }
    (void)fclose(s->frame);
    (void)fwrite(s->text, 1, s->text_n, stdout);
    (void)fflush(stdout);
    free(s->text);
    s->frame = NULL;
    s->text = NULL;
}

void screen_line(struct screen *s)
{
    s->column = 0;
    if (++s->row < s->rows) {
        (void)fputs(s->terminal ? "\n\x1b[K" : "\n", s->frame);
    }
}

/* --- text ----------------------------------------------------------------- */

struct glyph {
    struct bytes shown;
    int width;
};

/* Removes the first character of a text that isn't empty. */
static struct glyph take_glyph(struct bytes *text)
{
    uint32_t point = 0;
    const size_t n = utf8_next(*text, &point);
    const int width = n == 0 ? -1 : uc_width(point, "UTF-8");
    const bool safe = width >= 0 && utf8_is_printable(point) &&
                      !uc_is_property_bidi_control(point);
    const struct glyph g = {safe ? (struct bytes){text->data, n}
                                 : codec_text("?"),
                            safe ? width : 1};
    const size_t gone = n == 0 ? 1 : n;
    *text = (struct bytes){text->data + gone, text->n - gone};
    return g;
}

static int width_of(struct bytes text)
{
    int width = 0;
    while (text.n > 0) {
        width += take_glyph(&text).width;
    }
    return width;
}

int screen_width(const char *text)
{
    return width_of(codec_text(text));
}

/* Writes as much as fits left of the column `end`. Returns the rest. */
static struct bytes put_until(struct screen *s, enum screen_style style,
                              struct bytes text, int end)
{
    static const char *const codes[] = {
        [STYLE_PLAIN] = "0",  [STYLE_BOLD] = "1",  [STYLE_DIM] = "2",
        [STYLE_GOOD] = "32",  [STYLE_WARN] = "33", [STYLE_BAD] = "1;31",
        [STYLE_CHART] = "36",
    };
    const bool styled = s->colour && style != STYLE_PLAIN;
    if (s->row >= s->rows) {
        return codec_text("");
    }
    if (styled) {
        (void)fprintf(s->frame, "\x1b[%sm", codes[style]);
    }
    while (text.n > 0) {
        struct bytes rest = text;
        const struct glyph g = take_glyph(&rest);
        if (s->column + g.width > end || s->column + g.width > s->columns) {
            break;
        }
        (void)fwrite(g.shown.data, 1, g.shown.n, s->frame);
        s->column += g.width;
        text = rest;
    }
    (void)fputs(styled ? "\x1b[m" : "", s->frame);
    return text;
}

static void pad_until(struct screen *s, int end)
{
    for (; s->row < s->rows && s->column < end && s->column < s->columns;
         s->column++) {
        (void)fputc(' ', s->frame);
    }
}

void screen_put(struct screen *s, enum screen_style style, const char *format,
                ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)put_until(s, style, codec_text(text), s->columns);
}

void screen_cell(struct screen *s, enum screen_style style, int width,
                 const char *text)
{
    const int end = s->column + abs(width);
    const bool cut = screen_width(text) > abs(width);
    if (width < 0) {
        pad_until(s, end - screen_width(text));
    }
    (void)put_until(s, style, codec_text(text), end - cut);
    if (cut) {
        (void)put_until(s, style, codec_text(s->unicode ? "…" : "~"), end);
    }
    pad_until(s, end + 2);
}

void screen_wrap(struct screen *s, enum screen_style style, const char *text)
{
    struct bytes rest = codec_text(text);
    while (rest.n > 0 && s->row < s->rows) {
        const uint8_t *blank = memchr(rest.data, ' ', rest.n);
        const size_t n = blank == NULL ? rest.n : (size_t)(blank - rest.data);
        if (s->column + width_of((struct bytes){rest.data, n}) > s->columns) {
            screen_line(s);
            pad_until(s, 2);
        }
        const struct bytes word = {rest.data, n + (blank != NULL)};
        (void)put_until(s, style, word, s->columns);
        rest = (struct bytes){rest.data + word.n, rest.n - word.n};
    }
    screen_line(s);
}
