/* The build shortens each property that has a name from short.mjs, also one of
 * the browser's own objects. Tests of the sources don't notice that. */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { test } from "node:test";
import type * as Compiler from "typescript";

import { long } from "./shortened.js";

const ts = createRequire(resolve("web/test.mjs"))(
  "typescript",
) as typeof Compiler;

/** The type of the object whose property `name` names, if it does. */
function ownerOf(checker: Compiler.TypeChecker, name: Compiler.Identifier) {
  const { parent } = name;
  if (ts.isPropertyAccessExpression(parent) && parent.name == name) {
    return checker.getTypeAtLocation(parent.expression);
  }
  if (ts.isBindingElement(parent)) {
    const taken = (parent.propertyName ?? parent.name) == name;
    return taken ? checker.getTypeAtLocation(parent.parent) : undefined;
  }
  return ts.isObjectLiteralElement(parent) &&
    ts.isObjectLiteralExpression(parent.parent) &&
    parent.name == name
    ? checker.getContextualType(parent.parent)
    : undefined;
}

test("no shortened name is a property of the platform or of a package", () => {
  const { config } = ts.readConfigFile("web/tsconfig.json", (path) =>
    ts.sys.readFile(path),
  ) as { config: object };
  const { fileNames, options } = ts.parseJsonConfigFileContent(
    { ...config, include: ["src"] },
    ts.sys,
    resolve("web"),
  );
  const program = ts.createProgram(fileNames, options);
  const checker = program.getTypeChecker();
  const foreign: string[] = [];
  let own = 0;
  const visit = (node: Compiler.Node): void => {
    const owner =
      ts.isIdentifier(node) &&
      long.includes(node.text) &&
      ownerOf(checker, node);
    if (owner) {
      const property = owner.getNonNullableType().getProperty(node.text);
      const places = property?.declarations ?? [];
      if (places.some((place) => place.getSourceFile().isDeclarationFile)) {
        foreign.push(`${node.getSourceFile().fileName}: ${node.text}`);
      } else {
        own++;
      }
    }
    node.forEachChild(visit);
  };
  fileNames.forEach((name) => visit(program.getSourceFile(name)!));
  assert.ok(own > long.length, "the library's own properties are found");
  assert.deepEqual(foreign, []);
});
