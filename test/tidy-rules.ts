import ts from 'typescript';

/** A finding: its place and the problem. */
export type Finding = string;
type Rule = (file: string, text: string) => Finding[];

export const functionLinesMax = 70;

/** Names that bring time, randomness, waiting or I/O into code that gets everything through events. */
const impureNames = new Set(
  ['Date', 'Temporal', 'performance', 'process', 'console', 'crypto', 'fetch', 'globalThis', 'queueMicrotask'].concat([
    'setTimeout',
    'setInterval',
    'setImmediate',
  ]),
);

const parse = (file: string, text: string): ts.SourceFile =>
  ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);

const lineOf = (source: ts.SourceFile, node: ts.Node): number =>
  source.getLineAndCharacterOfPosition(node.getStart(source)).line + 1;

/** The findings of `judge` for all nodes of the file, with their places. */
function judgeNodes(file: string, text: string, judge: (node: ts.Node, source: ts.SourceFile) => string | undefined) {
  const source = parse(file, text);
  const findings: Finding[] = [];
  const visit = (node: ts.Node): void => {
    const wrong = judge(node, source);
    if (wrong !== undefined) findings.push(`${file}:${lineOf(source, node)} ${wrong}`);
    ts.forEachChild(node, visit);
  };
  visit(source);
  return findings;
}

export const functionLength: Rule = (file, text) =>
  judgeNodes(file, text, (node, source) => {
    if (!ts.isFunctionLike(node) || !('body' in node) || node.body === undefined) return undefined;
    const lines = source.getLineAndCharacterOfPosition(node.end).line + 2 - lineOf(source, node);
    return lines > functionLinesMax ? `a function of ${lines} lines, at most ${functionLinesMax}` : undefined;
  });

/** Whether an identifier refers to a value or type in scope, and is not the name of a member. */
function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent) || ts.isQualifiedName(parent)) return parent.getChildAt(0) === node;
  const isMember =
    ts.isPropertyAssignment(parent) ||
    ts.isPropertySignature(parent) ||
    ts.isPropertyDeclaration(parent) ||
    ts.isMethodDeclaration(parent) ||
    ts.isMethodSignature(parent) ||
    ts.isAccessor(parent);
  return !(isMember && parent.name === node) && !(ts.isBindingElement(parent) && parent.propertyName === node);
}

function impurity(node: ts.Node): string | undefined {
  if (ts.isIdentifier(node) && impureNames.has(node.text) && isReference(node)) return `uses ${node.text}`;
  if (ts.isPropertyAccessExpression(node) && node.getText() === 'Math.random') return 'uses Math.random';
  if (ts.isAwaitExpression(node) || (ts.isForOfStatement(node) && node.awaitModifier !== undefined)) return 'awaits';
  if (node.kind === ts.SyntaxKind.AsyncKeyword) return 'is async';
  if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) return 'imports at run time';
  const from = ts.isImportDeclaration(node) || ts.isExportDeclaration(node) ? node.moduleSpecifier : undefined;
  if (from !== undefined && ts.isStringLiteral(from) && from.text.startsWith('node:')) return `imports ${from.text}`;
  return undefined;
}

/** The state machine and its leaves: no code waits, and all input comes through events. */
export const purity: Rule = (file, text) => judgeNodes(file, text, impurity);

export const noAny: Rule = (file, text) =>
  judgeNodes(file, text, (node) =>
    ts.isAsExpression(node) && node.type.kind === ts.SyntaxKind.AnyKeyword ? 'casts to any' : undefined,
  );

/** Only node/main.ts reads the environment of a node. */
export const noEnvironment: Rule = (file, text) =>
  judgeNodes(file, text, (node) =>
    ts.isPropertyAccessExpression(node) && node.getText() === 'process.env' ? 'reads process.env' : undefined,
  );

/** A property that is not awaited cannot fail its test. A promise in a variable is left to the check for unused names. */
export const awaitedProperties: Rule = (file, text) =>
  judgeNodes(file, text, (node) => {
    if (!ts.isCallExpression(node) || node.expression.getText() !== 'fc.assert') return undefined;
    return ts.isAwaitExpression(node.parent) || ts.isVariableDeclaration(node.parent) ? undefined : 'is not awaited';
  });

export const noGrabBag: Rule = (file) =>
  /(^|\/)(utils?|helpers?|misc)(\.|\/)/i.test(file) ? [`${file} says nothing about what is in it`] : [];

/** Matches of `pattern` in any line, with their places. */
const judgeLines =
  (pattern: RegExp, wrong: string): Rule =>
  (file, text) =>
    text.split('\n').flatMap((line, at) => (pattern.test(line) ? [`${file}:${at + 1} ${wrong}`] : []));

export const nothingPostponed = judgeLines(/\b(TO)(DO)\b|\b(FIX)(ME)\b/, 'postpones something');

/** A path that exists on one machine only: a home or a work folder at the root. */
export const noMachinePath = judgeLines(/(?<![\w.*$}-])\/(work|root|home\/\w+)\//, 'names a path of one machine');

export const noRegistryAddress = judgeLines(
  /https?:\/\/[\w.-]*(registry|npmjs|mirror|proxy)[\w.-]*[/:]/,
  'names a registry',
);
