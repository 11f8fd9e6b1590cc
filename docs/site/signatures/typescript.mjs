// Reads a module's exports with TypeScript's compiler. A type's fields stay in
// its block with their comments, and each method gets an entry.
import { createRequire } from "node:module";

// An import would first scan its 9 MB for exports.
const ts = createRequire(import.meta.url)("typescript");

const HIDDEN = ts.ModifierFlags.NonPublicAccessibilityModifier;

const commentOf = (node) =>
  ts.getTextOfJSDocComment(node.jsDoc?.at(-1)?.comment) ?? "";

const isPublic = (node) =>
  !(ts.getCombinedModifierFlags(node) & HIDDEN) &&
  !node.name?.getText().startsWith("#") &&
  !ts.isClassStaticBlockDeclaration(node) &&
  !ts.getJSDocTags(node).some(({ tagName }) => tagName.text == "internal");

const isMethod = (node) =>
  ts.isMethodSignature(node) || ts.isMethodDeclaration(node);

/** Callers see only the overloads of a function that has some. */
const implementsOverloads = (node) =>
  node.body && !ts.isAccessor(node) && node.symbol.declarations.length > 1;

const isShown = (node) => isPublic(node) && !implementsOverloads(node);

/** The source without a body, members, or the prefix of `import * as t`. */
function headOf(node, withComment = false) {
  const end = (node.body ?? node.members)?.pos ?? node.end;
  return node
    .getSourceFile()
    .text.slice(node.getStart(undefined, withComment), end)
    .replace(/^export |\bt\.(?=[A-Z])|;$/g, "");
}

function entriesOf(node, name, suffix) {
  const own = {
    name: name + suffix,
    code: headOf(node),
    text: commentOf(node),
  };
  if (!node.members) return [own];
  const members = node.members.filter(isShown);
  const fields = members
    .filter((member) => !isMethod(member))
    .map((field) => `\n  ${headOf(field, true)};`)
    .join("");
  own.code = fields ? `${own.code}${fields}\n}` : own.code.slice(0, -1);
  const methods = members.filter(isMethod).map((method) => ({
    name: `${name}.${method.name.getText()}${suffix}`,
    code: headOf(method).replaceAll("\n  ", "\n"),
    text: commentOf(method),
  }));
  return [own, ...methods];
}

/** @param {Record<string, string>} modules the suffix of each file's names */
export function readTypeScript(modules) {
  const program = ts.createProgram(Object.keys(modules), {
    module: ts.ModuleKind.NodeNext,
    noLib: true,
    types: [],
  });
  const checker = program.getTypeChecker();
  const seen = new Set();
  const read = (named, suffix) => {
    const isAlias = named.flags & ts.SymbolFlags.Alias;
    const symbol = isAlias ? checker.getAliasedSymbol(named) : named;
    if (seen.has(symbol) || !symbol.declarations) return [];
    seen.add(symbol);
    // An interface also has the fields of bases that the module doesn't export.
    const bases = symbol.declarations
      .filter(ts.isInterfaceDeclaration)
      .flatMap((node) => node.heritageClauses?.[0].types ?? [])
      .flatMap(
        ({ expression }) => checker.getSymbolAtLocation(expression) ?? [],
      );
    return symbol.declarations
      .filter(isShown)
      .flatMap((node) => entriesOf(node, named.name, suffix))
      .concat(bases.flatMap((base) => read(base, suffix)));
  };
  return Object.entries(modules).flatMap(([file, suffix]) =>
    checker
      .getExportsOfModule(program.getSourceFile(file).symbol)
      .flatMap((exported) => read(exported, suffix)),
  );
}
