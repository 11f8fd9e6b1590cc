/* dry_run.h - `--check`: a server goes through its start, up to the point where
 * it would write, listen or connect.
 *
 *    a step fails --> dry_run_goes_on() --> a start:   false, and it ends
 *                                       --> a dry run: prints it, and is true
 *
 * So both judge by the same code, and a dry run finds all faults at once. A
 * step that depends on another setting asks dry_run_refused() first. The state
 * belongs to the process, and only its first thread may use it. */
#ifndef HOST_SETTINGS_DRY_RUN_H
#define HOST_SETTINGS_DRY_RUN_H

#include "host/settings/settings.h"

/* Begins a dry run if the arguments have --check, and removes that flag. */
void dry_run_take_flag(struct settings_source *source);
bool dry_run_is_on(void);
/* For settings_read(): the values must stay valid until dry_run_end(). */
void dry_run_set_settings(const struct settings *s,
                          const struct settings_target *target);

/* Takes a step's message. `name` is the setting at fault, or NULL. Only a
 * setting's first fault is printed, because the others follow from it. */
MUST_USE bool dry_run_goes_on(const char *name, const char *fault);
/* True if a dry run has found a fault in this setting. */
bool dry_run_refused(const char *name);

/* Warns of secrets that all users can read, and prints the verdict. Ends the
 * process with 0, or after a fault with 2. */
[[noreturn]] void dry_run_end(void);

#endif
