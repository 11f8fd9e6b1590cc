/* cli_finding.h - prints findings for people. */
#ifndef CLI_STATUS_CLI_FINDING_H
#define CLI_STATUS_CLI_FINDING_H

#include <stdio.h>

#include "health/health.h"

/* Prints an empty line before each. */
void findings_print(const struct findings *f, FILE *to);

#endif
