/* The main() of one file that has all programs but batond, so that a
 * release has their libraries only once (docs/internals/design/operations.md).
 * site_scons/portable.py renames each program's main(), and links them with
 * this. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

int baton_main(int argc, char **argv);
int baton_relay_main(int argc, char **argv);
int baton_sim_main(int argc, char **argv);
int baton_token_main(int argc, char **argv);

/* The file's own name decides, so a symbolic link may have any name. A part of
 * it is enough, so a copy may be called relay-0.5. */
int main(int argc, char **argv)
{
    char path[PATH_MAX] = "";
    const char *name = readlink("/proc/self/exe", path, sizeof path - 1) > 0
                           ? basename(path)
                           : program_invocation_short_name;
    if (strstr(name, "relay") != NULL) {
        return baton_relay_main(argc, argv);
    }
    if (strstr(name, "sim") != NULL) {
        return baton_sim_main(argc, argv);
    }
    if (strstr(name, "token") != NULL) {
        return baton_token_main(argc, argv);
    }
    return baton_main(argc, argv);
}
