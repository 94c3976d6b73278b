/**
 * Finds functions and methods with more positional parameters than the project allows. It uses TypeScript's own parser.
 * A range of bytes (`buf, start, end`) counts as one. Function types are checked too, since they bind their implementations.
 * Callbacks that are passed to a call are not checked, because the callee decides their parameters, as `test.each` does.
 */

import type { Node } from "typescript/ast";
import {
  isArrowFunction,
  isCallExpression,
  isConstructorDeclaration,
  isFunctionDeclaration,
  isFunctionExpression,
  isFunctionTypeNode,
  isIdentifier,
  isMethodDeclaration,
  isMethodSignatureDeclaration,
} from "typescript/ast/is";
import { API } from "typescript/sync";

const MAX_PARAMETERS = 3;

/** Returns each long signature as `path:line name(parameters)`. @param texts the sources by path. */
export function findLongSignatures(texts: ReadonlyMap<string, string>): string[] {
  const api = new API({ cwd: "/" });
  try {
    return [...texts].flatMap(([path, text]) => {
      using parsed = api.createSourceFile(`/${path}`, text);
      return findIn(parsed.sourceFile, text).map(
        ({ at, signature }) => `${path}:${text.slice(0, at).split("\n").length} ${signature}`,
      );
    });
  } finally {
    api.close();
  }
}

interface Found {
  readonly at: number;
  readonly signature: string;
}

/** Whether the node's text has enough commas for a long list. Most nodes do not, and decoding their children takes the time. */
function hasCommas({ pos, end }: Node, text: string): boolean {
  let at = pos - 1;
  for (let count = 0; count < MAX_PARAMETERS; count++) {
    at = text.indexOf(",", at + 1);
    if (at < 0 || at >= end) return false;
  }
  return true;
}

function findIn(file: Node, text: string): Found[] {
  const found: Found[] = [];
  const visit = (node: Node): void => {
    if (!hasCommas(node, text)) return;
    const names = parametersOf(node);
    if (names !== undefined && countOf(names) > MAX_PARAMETERS)
      found.push({ at: node.getStart(), signature: `${nameOf(node)}(${names.join(", ")})` });
    node.forEachChild((child) => visit(child));
  };
  visit(file);
  return found;
}

function parametersOf(node: Node): string[] | undefined {
  const isFunction =
    isFunctionDeclaration(node) ||
    ((isFunctionExpression(node) || isArrowFunction(node)) && !isCallExpression(node.parent)) ||
    isMethodDeclaration(node) ||
    isMethodSignatureDeclaration(node) ||
    isConstructorDeclaration(node) ||
    isFunctionTypeNode(node);
  return isFunction ? node.parameters.map(({ name }) => (isIdentifier(name) ? name.text : "{}")) : undefined;
}

function countOf(names: readonly string[]): number {
  const isStart = (name: string | undefined) => /^_?start$|Start$|^from$/.test(name ?? "");
  const isEnd = (name: string | undefined) => /^_?end$|End$|^to$/.test(name ?? "");
  const ranges = names.filter((_, i) => i > 0 && isStart(names[i]) && isEnd(names[i + 1]));
  return names.length - 2 * ranges.length;
}

function nameOf(node: Node): string {
  const { name } = node as { name?: { text?: string } };
  const { parent } = node;
  return name?.text ?? (parent as { name?: { text?: string } } | undefined)?.name?.text ?? "function";
}
