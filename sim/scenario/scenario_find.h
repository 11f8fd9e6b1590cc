/* scenario_find.h - finds the scenarios that are installed with Baton. */
#ifndef SIM_SCENARIO_SCENARIO_FIND_H
#define SIM_SCENARIO_SCENARIO_FIND_H

#include "util/base.h"

#define SCENARIO_PATH 512u

/* Returns a path unchanged if it has a slash or ends with .scn; else finds the
 * included scenario. False: not found; `out` has a message with the most
 * similar name. */
MUST_USE bool scenario_find(const char *name, char out[SCENARIO_PATH]);
/* Finds the folder, beside the program or installed; false: missing. */
MUST_USE bool scenario_folder(char out[SCENARIO_PATH]);
/* Calls `each` for every scenario, sorted by name, with the file's first
 * comment line. */
void scenario_each(void (*each)(void *arg, const char *name,
                                const char *comment),
                   void *arg);

#endif
