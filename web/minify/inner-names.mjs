// Finds the property names that the minifier may shorten.
//
//   node minify/inner-names.mjs    prints them
//
// A name must stay if it is public, stored or posted. Objects with functions
// can't be stored or posted, so a name is inner if only their types declare it.
// The tag @inner says the same of a type without functions.
// One other use anywhere in src/, even as a string, keeps the name everywhere.
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import ts from "typescript";

const self = fileURLToPath(import.meta.url);
const web = join(dirname(self), "..");

const OUTER_FILES = [
  /(types|errors)\.ts$/, // public
  /(protocol|platform)\.ts$/, // shared with other copies of the library
  /\/src\/(index|node|panel|react|react\/[\w-]+|stores|vue)\.ts$/, // built apart
];

const isOuter = (file) =>
  file.isDeclarationFile ||
  OUTER_FILES.some((path) => path.test(file.fileName));

const isFunction = (member) =>
  !member.questionToken &&
  [member, member.type, member.initializer].some(ts.isFunctionLike);

const isTagged = (type) =>
  ts.getJSDocTags(type).some(({ tagName }) => tagName.text == "inner");

const isInner = ({ parent: type }) =>
  !isOuter(type.getSourceFile()) &&
  (ts.isClassLike(type) ||
    (type.members ?? type.properties)?.some(isFunction) ||
    isTagged(type));

const reads = (node) =>
  ts.isPropertyAccessExpression(node) ||
  (ts.isObjectBindingPattern(node.parent) && !node.dotDotDotToken);

/** An assignment doesn't count: the object may be the browser's. */
const defines = (node) =>
  ts.isClassLike(node.parent) ||
  ts.isObjectLiteralExpression(node.parent) ||
  (ts.isTypeElement(node) && isTagged(node.parent));

/** Returns the declarations of the property that `node` names. */
function declarationsOf(node, name, checker) {
  const declaredIn = (type) =>
    (type?.isUnion() ? type.types : [type]).flatMap(
      (one) => one?.getProperty(name)?.declarations ?? [],
    );
  if (ts.isPropertyAccessExpression(node)) {
    return checker.getSymbolAtLocation(node.name)?.declarations ?? [];
  }
  if (ts.isBindingElement(node)) {
    return declaredIn(checker.getTypeAtLocation(node.parent));
  }
  const expected = ts.isObjectLiteralExpression(node.parent)
    ? declaredIn(checker.getContextualType(node.parent))
    : [];
  return expected.length ? expected : [node];
}

function sources() {
  const { config } = ts.readConfigFile(
    join(web, "tsconfig.json"),
    ts.sys.readFile,
  );
  const { fileNames, options } = ts.parseJsonConfigFileContent(
    { ...config, include: ["src"] },
    ts.sys,
    web,
  );
  // Without the packages' types, it's faster, and unknown names stay.
  const program = ts.createProgram(fileNames, {
    ...options,
    types: [],
    noResolve: true,
  });
  const files = fileNames.map((name) => program.getSourceFile(name));
  return { files, checker: program.getTypeChecker() };
}

/** Returns the nodes of each name, but for those that the syntax alone keeps. */
function candidatesIn(files) {
  const uses = new Map();
  const kept = new Set();
  function visit(node) {
    const name = (node.propertyName ?? node.name)?.text;
    if (ts.isStringLiteralLike(node) && !ts.isLiteralTypeNode(node.parent)) {
      kept.add(node.text);
    } else if (name && ts.isTypeElement(node) && !isInner(node)) {
      kept.add(name);
    } else if (/^\w+$/.test(name ?? "") && (reads(node) || defines(node))) {
      uses.set(name, [...(uses.get(name) ?? []), node]);
    }
    ts.forEachChild(node, visit);
  }
  files.forEach(visit);
  // Other code defines onconnect, and reads toJSON().
  return [...uses].filter(
    ([name, nodes]) =>
      !kept.has(name) && nodes.some(defines) && nodes.some(reads),
  );
}

export function innerNames() {
  const { files, checker } = sources();
  function isInnerUse(node, name) {
    const found = isOuter(node.getSourceFile())
      ? []
      : declarationsOf(node, name, checker);
    return found.length && found.every(isInner);
  }
  return candidatesIn(files)
    .filter(([name, nodes]) => nodes.every((node) => isInnerUse(node, name)))
    .map(([name]) => name)
    .sort();
}

if (process.argv[1] == self) {
  console.log(innerNames().join("\n"));
}
