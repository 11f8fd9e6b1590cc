/* Rewrites a bundle so that all realms share its classes and functions, while
 * each has its own top-level variables. New classes for each tab would defeat
 * V8's inline caches, which makes long runs about a third slower.
 *
 *    var count = 0;                var count, Host;
 *    var Host = class {};    =>    evaluate() { count = 0; Host ??= class {}; }
 *                                  swap(from, to) { from[0] = count; count = to[0]; }
 *
 * The option --isolated does without this, and must give the same log. */
import { createRequire } from "node:module";
import type { Expression, Node, SourceFile } from "typescript";

/* Loaded only when it's needed, because that takes a second. */
let ts: typeof import("typescript");

export interface SharedCode<Exports> {
  /** Runs the bundle's top level with these globals. */
  evaluate(globals: object): Exports;
  /** Saves the variables in `from`, and loads those of `to`. */
  swap(from: unknown[], to: unknown[]): void;
}

interface Assignment {
  node: Node;
  target: Node;
  /** Only of a plain `name = value`. */
  value?: Expression;
}

function descendants(node: Node, found: Node[] = []): Node[] {
  found.push(node);
  node.forEachChild((child) => void descendants(child, found));
  return found;
}

/** The variables in a name or in a pattern. */
function namesIn(target: Node): string[] {
  if (
    ts.isPropertyAccessExpression(target) ||
    ts.isElementAccessExpression(target)
  ) {
    return [];
  }
  const isLabel = (name: Node) =>
    ts.isBindingElement(name.parent) && name.parent.name != name;
  return descendants(target)
    .filter(ts.isIdentifier)
    .filter((name) => !isLabel(name))
    .map(({ text }) => text);
}

function assignmentAt(node: Node): Assignment | [] {
  const {
    EqualsToken,
    FirstAssignment,
    LastAssignment,
    PlusPlusToken,
    MinusMinusToken,
  } = ts.SyntaxKind;
  if (
    ts.isVariableDeclaration(node) &&
    node.initializer &&
    ts.isSourceFile(node.parent.parent.parent)
  ) {
    return { node: node.parent, target: node.name, value: node.initializer };
  }
  if (
    ts.isBinaryExpression(node) &&
    node.operatorToken.kind >= FirstAssignment &&
    node.operatorToken.kind <= LastAssignment
  ) {
    return {
      node,
      target: node.left,
      value: node.operatorToken.kind == EqualsToken ? node.right : undefined,
    };
  }
  const counts =
    (ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node)) &&
    [PlusPlusToken, MinusMinusToken].includes(node.operator);
  return counts ? { node, target: node.operand } : [];
}

/** esbuild wraps the top level of a module that import() loads in __esm(). */
function isAtTopLevel({ node }: Assignment): boolean {
  const block = node.parent.parent;
  const wrapper = block.parent?.parent?.parent;
  const isStatement =
    ts.isVariableStatement(node.parent) ||
    ts.isExpressionStatement(node.parent);
  return (
    isStatement &&
    (ts.isSourceFile(block) ||
      (!!wrapper &&
        ts.isCallExpression(wrapper) &&
        wrapper.expression.getText() == "__esm"))
  );
}

function isStateless(
  value: Expression,
  constants: Map<string, unknown>,
): boolean {
  if (!ts.isClassExpression(value)) {
    return (
      ts.isArrowFunction(value) ||
      ts.isNumericLiteral(value) ||
      ts.isStringLiteral(value)
    );
  }
  const base = value.heritageClauses?.[0].types[0].getText();
  const hasStatics = value.members.some(
    (member) =>
      !ts.isMethodDeclaration(member) && /^static\b/.test(member.getText()),
  );
  return !hasStatics && (!base || base == "Error" || constants.has(base));
}

/** The variables that have the same value in each realm, with their assignments. */
function constantsOf(file: SourceFile): Map<string, Assignment> {
  const assignments = descendants(file).flatMap(assignmentAt);
  const assigned = assignments.flatMap(({ target }) => namesIn(target));
  const constants = new Map<string, Assignment>();
  for (const assignment of assignments.filter(isAtTopLevel)) {
    const { target, value } = assignment;
    if (
      ts.isIdentifier(target) &&
      assigned.indexOf(target.text) == assigned.lastIndexOf(target.text) &&
      value &&
      isStateless(value, constants)
    ) {
      constants.set(target.text, assignment);
    }
  }
  return constants;
}

/** `code`: CommonJS from esbuild. Returns a function's body that gives SharedCode. */
export function shareCode(code: string, globals: string[]): string {
  ts = createRequire(`${process.cwd()}/web/`)("typescript") as typeof ts;
  const file = ts.createSourceFile(
    "bundle.js",
    code,
    ts.ScriptTarget.Latest,
    true,
  );
  const constants = constantsOf(file);
  const equalSigns = new Set(
    [...constants.values()].map(({ target }) => target.end),
  );
  const textOf = (node: Node) =>
    node
      .getText()
      .replace(/ = /g, (sign, at: number) =>
        equalSigns.has(node.getStart() + at) ? " ??= " : sign,
      );
  const declared = file.statements
    .filter(ts.isVariableStatement)
    .flatMap(({ declarationList }) =>
      declarationList.declarations.flatMap(({ name }) => namesIn(name)),
    );
  const used = globals.filter(
    (name) => code.includes(name) && !declared.includes(name),
  );
  const functions = file.statements.filter(ts.isFunctionDeclaration);
  const given = used.filter(
    (name) => !functions.some((one) => one.name?.text == name),
  );
  const own = [...new Set([...given, ...declared])].filter(
    (name) => !constants.has(name),
  );
  const topLevel = file.statements
    .filter((statement) => !ts.isFunctionDeclaration(statement))
    .map((statement) =>
      ts.isVariableStatement(statement)
        ? `(${statement.declarationList.declarations.map(textOf).join()});`
        : textOf(statement),
    );
  return `"use strict"; var ${[...given, ...declared].join()};
${functions.map(textOf).join("\n")}
return {
evaluate($globals) { const module = {}; ({${given.join()}} = $globals);
${topLevel.join("\n")}
return module.exports; },
swap($from, $to) { ${own.map((name, i) => `$from[${i}] = ${name}; ${name} = $to[${i}];`).join(" ")} }
};`;
}

/** Like shareCode(), but each realm evaluates the whole bundle unchanged. */
export function isolateCode(code: string, globals: string[]): string {
  return `"use strict"; return {
evaluate({${globals.join()}}) { const module = {}; ${code}; return module.exports; },
swap() {}
};`;
}
