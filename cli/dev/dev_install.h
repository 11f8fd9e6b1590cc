/* dev_install.h - prints the commands that install the libraries from the
 * packages that came with this program.
 *
 * sdk/pack.py knows the packages' names, and writes the commands into the file
 * INSTALL beside them. There, $SDK stands for their folder. */
#ifndef CLI_DEV_DEV_INSTALL_H
#define CLI_DEV_DEV_INSTALL_H

#include "cli/dev/dev_site.h"

/* Prints a paragraph. Without packages, it says where they are. */
void dev_install_print(const struct dev_site *s);

/* Prints the command that copies `path` out of this container, up to the blank
 * before its target. */
void dev_install_print_copy(const char *path);

#endif
