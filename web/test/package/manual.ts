import { readFileSync } from "node:fs";

/** Returns the code blocks of a language in one of our pages. */
export const blocks = (page: string, language: string): string[] =>
  [
    ...readFileSync(page, "utf8").matchAll(
      new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, "gms"),
    ),
  ].map(([, text]) => text);
