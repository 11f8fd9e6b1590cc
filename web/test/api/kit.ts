import { afterEach, beforeEach, mock } from "node:test";

/** Returns the list of the current test's warnings in the console. */
export function useWarnings(): string[] {
  const warnings: string[] = [];
  let warn: { mock: { restore(): void } };
  beforeEach(() => {
    warnings.length = 0;
    warn = mock.method(console, "warn", (text: string) => warnings.push(text));
  });
  afterEach(() => warn.mock.restore());
  return warnings;
}
