// Checks a file of deploy/, and prints {problems, documents} as JSON:
// node read.mjs kubernetes|yaml <FILE
import { readFileSync } from "node:fs";

import { parseAllDocuments } from "yaml";

/** Wraps `value`, and deletes each path from `unread` when it is read. */
function watched(value, path, unread) {
  if (typeof value != "object" || value == null) return value;
  const copy = Array.isArray(value) ? [] : {};
  for (const [key, inner] of Object.entries(value)) {
    unread.add(`${path}/${key}`);
    copy[key] = watched(inner, `${path}/${key}`, unread);
  }
  return new Proxy(copy, {
    get(target, key) {
      unread.delete(`${path}/${String(key)}`);
      return target[key];
    },
  });
}

/**
 * Kubernetes' OpenAPI schemas allow unknown fields, but kubectl refuses them.
 * A field that the validator never reads is unknown.
 */
async function problemsOf(document) {
  const { apiVersion, kind } = document;
  const model = await import(`kubernetes-models/${apiVersion}/${kind}`);
  const unread = new Set();
  try {
    model[kind].prototype.validate.call(watched(document, kind, unread));
  } catch (error) {
    return [`${kind}: ${error.message}`];
  }
  return [...unread].map((path) => `${path} is unknown`);
}

const parsed = parseAllDocuments(readFileSync(0, "utf8"), { merge: true });
const problems = parsed.flatMap(({ errors }) => errors.map(String));
const documents = parsed.map((document) => document.toJS());
if (process.argv[2] == "kubernetes") {
  problems.push(...(await Promise.all(documents.map(problemsOf))).flat());
}
console.log(JSON.stringify({ problems, documents }));
