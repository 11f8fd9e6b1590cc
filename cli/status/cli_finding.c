#include "cli/status/cli_finding.h"

#include <ctype.h>
#include <string.h>

#include "util/text/utf8.h"

#define COLUMNS 80
#define INDENT  "    "

static void print_wrapped(FILE *to, const char *lead, const char *text)
{
    char shown[1024];
    size_t column = (size_t)fprintf(to, INDENT "%s", lead);
    bool first = lead[0] == '\0';
    utf8_show(codec_text(text), shown, sizeof shown);
    char *rest = shown;
    for (char *word = strsep(&rest, " "); word != NULL;
         word = strsep(&rest, " ")) {
        if (!first && column + 1 + strlen(word) > COLUMNS) {
            (void)fputs("\n" INDENT, to);
            column = strlen(INDENT);
            first = true;
        }
        column += (size_t)fprintf(to, "%s%s", first ? "" : " ", word);
        first = false;
    }
    (void)fprintf(to, "\n");
}

static void print_upper(FILE *to, const char *text)
{
    for (const char *c = text; *c != '\0'; c++) {
        (void)fputc((toupper)((unsigned char)*c), to);
    }
}

void findings_print(const struct findings *f, FILE *to)
{
    for (uint32_t i = 0; i < f->n; i++) {
        const struct finding *one = &f->all[i];
        const struct finding_title title = finding_title(one);
        char shown[1024];
        utf8_show(codec_text(title.text), shown, sizeof shown);
        (void)fputc('\n', to);
        print_upper(to, finding_type(one->kind)->level);
        (void)fprintf(to, "  %s\n", shown);
        print_wrapped(to, "", one->text);
        print_wrapped(to, "To do:", finding_action(one));
    }
    if (f->more_n > 0) {
        (void)fprintf(to, "\n... and %u more\n", f->more_n);
    }
}
