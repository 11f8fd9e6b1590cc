#include "cli/dev/dev_install.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define FOLDER_MARK "$SDK"
/* The packages' folder outside a container. */
#define COPY       "baton-sdk"
#define LINE_BYTES 1024

/* Escapes the path for a shell. In a URL, also for GOPROXY's list. */
static void print_path(const char *path, bool in_url)
{
    for (; *path != 0; path++) {
        const unsigned char byte = (unsigned char)*path;
        if (isalnum(byte) || byte >= 0x80 || strchr("/._-+@", byte) != NULL) {
            (void)putchar(byte);
        } else {
            (void)printf(in_url ? "%%%02X" : "\\%c", byte);
        }
    }
}

static void print_command(const struct dev_site *s, const char *line)
{
    const char *mark = strstr(line, FOLDER_MARK);
    if (mark == NULL) {
        (void)printf("  %s", line);
        return;
    }
    (void)printf("  %.*s", (int)(mark - line), line);
    if (s->container) {
        (void)printf("\"$PWD\"/" COPY);
    } else {
        print_path(s->sdk, strstr(line, "://" FOLDER_MARK) != NULL);
    }
    (void)printf("%s", mark + strlen(FOLDER_MARK));
}

void dev_install_print_copy(const char *path)
{
    /* Both engines name a container's host after its id. */
    char id[HOST_NAME_MAX + 1] = "CONTAINER";
    (void)gethostname(id, sizeof id - 1);
    const bool podman = access("/run/.containerenv", F_OK) == 0;
    (void)printf("%s cp %s:", podman ? "podman" : "docker", id);
    print_path(path, false);
}

void dev_install_print(const struct dev_site *s)
{
    char path[PATH_MAX + sizeof "/INSTALL"];
    (void)snprintf(path, sizeof path, "%s/INSTALL", s->sdk);
    FILE *commands = s->sdk[0] != 0 ? fopen(path, "re") : NULL;
    if (commands == NULL) {
        (void)printf("The libraries' packages are in a release's tarball. In a "
                     "clone, ./dev sdk packs them.\n\n");
        return;
    }
    (void)printf("To install a library, run its line in your app's folder:\n");
    if (s->container) {
        (void)printf("  first      ");
        dev_install_print_copy(s->sdk);
        (void)printf("/. " COPY "\n");
    }
    char line[LINE_BYTES];
    while (fgets(line, sizeof line, commands) != NULL) {
        print_command(s, line);
    }
    (void)putchar('\n');
    (void)fclose(commands);
}
