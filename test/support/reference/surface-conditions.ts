/**
 * Lists the condition types and reasons that the operator reports, including the reasons of events, as lines of surface.txt.
 * They are extracted from the controllers' source code, so this also works on the source of a released commit.
 *
 * Reasons reach a status through tables, constants and small wrappers. Every PascalCase string therefore counts as a reason,
 * unless its position shows that it is something else. A string is a condition type if it is the first argument of
 * `makeCondition` or of a function whose first parameter is named `type`.
 */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAst } from "rolldown/parseAst";

/** A node of an ESTree syntax tree. */
interface Node {
  readonly type: string;
  readonly [field: string]: unknown;
}

const PASCAL_CASE = /^(?:[A-Z][a-z]+)+$/;

/** Kubernetes' own words for condition statuses and event types. These are never reasons. */
const KUBERNETES_WORDS = new Set(["True", "False", "Unknown", "Normal", "Warning"]);

/** Types of syntax nodes in which a string is only compared or declared, and never reported as a reason. */
const NOT_REPORTED = new Set(["BinaryExpression", "SwitchCase", "TSLiteralType", "MemberExpression"]);

const NOT_REASON_FIELDS = new Set(["kind", "action", "type", "mode", "object", "only"]);

/** Types of syntax nodes that only pass a value on to their parent node. */
const TRANSPARENT = new Set(["ConditionalExpression", "LogicalExpression", "TSAsExpression", "ArrayExpression"]);

/** @param root the root directory of a checkout, or of a copy of a commit. */
export function conditionLines(root: string): string[] {
  const read = (folder: string) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts") && !name.startsWith("core/reasons/"))
      .map((name) => readFileSync(join(root, folder, name), "utf8"));
  // operator/api has a few checks with reasons, which the command line shares.
  // Only `reason: "…"` is matched there, because the folder's schemas have many other PascalCase strings.
  const shared = read("operator/api").flatMap((source) => [...source.matchAll(/\breason: "([A-Z]\w+)"/g)]);
  const lines = [
    ...read("operator/controllers").flatMap(conditionLinesOf),
    ...shared.map(([, name]) => `reason ${name}`),
  ];
  return [...new Set([...lines, ...tableLines(root)])].sort();
}

/**
 * Returns the conditions and reasons that are keys of the operator's reason tables. Releases before 0.4.0 have no such tables.
 */
function tableLines(root: string): string[] {
  const folder = "operator/controllers/core/reasons";
  if (!existsSync(join(root, folder))) return [];
  const keys = (path: string, indent: number, kind: string): string[] =>
    [...readFileSync(join(root, path), "utf8").matchAll(new RegExp(`^ {${indent}}([A-Z]\\w+):`, "gm"))].map(
      ([, name]) => `${kind} ${name}`,
    );
  return [
    ...keys(`${folder}/condition-types.ts`, 2, "condition"),
    // QuotaReached is a condition type.
    // The surface of 0.3.0 also lists it as a reason, because a constant held it, so it must stay.
    "reason QuotaReached",
    ...keys(`${folder}/condition-types.ts`, 6, "reason"),
    ...keys(`${folder}/ready-reasons.ts`, 2, "reason"),
    ...keys(`${folder}/event-reasons.ts`, 2, "reason"),
    ...keys("operator/diagnosis/reasons.ts", 2, "reason"),
  ];
}

/** Returns a line `condition NAME` or `reason NAME` for each condition type and reason in one source file. */
export function conditionLinesOf(source: string): string[] {
  const makers = [...source.matchAll(/(?:function (\w+)|const (\w+) = )\(\s*type: (?:string|ConditionType)\b/g)];
  const makerNames = new Set(["makeCondition", ...makers.map(([, declared, assigned]) => declared ?? assigned)]);
  const lines: string[] = [];
  walk(parseAst(source, { lang: "ts" }), [], (node, ancestors) => {
    const { value } = node;
    if (node.type !== "Literal" || typeof value !== "string") return;
    if (!PASCAL_CASE.test(value) || KUBERNETES_WORDS.has(value)) return;
    const index = ancestors.findLastIndex(({ type }) => !TRANSPARENT.has(type));
    const user = ancestors[index] as Node;
    const isFirstArgument = (user.arguments as unknown[] | undefined)?.[0] === (ancestors[index + 1] ?? node);
    const constant = ancestors.findLast(({ type }) => type === "VariableDeclarator");
    if (isFirstArgument && makerNames.has(nameOf(user.callee))) lines.push(`condition ${value}`);
    else if (nameOf(constant?.id).endsWith("_CONDITIONS")) lines.push(`condition ${value}`, `reason ${value}`);
    else if (isReason(user, node)) lines.push(`reason ${value}`);
  });
  return lines;
}

/** Whether the string literal is used as a reason. @param user the syntax node that uses the literal. */
function isReason(user: Node, literal: Node): boolean {
  switch (user.type) {
    case "Property":
      return !NOT_REASON_FIELDS.has(nameOf(user.key));
    case "AssignmentPattern":
      return nameOf(user.left) === "reason";
    case "CallExpression":
      // A reason is always followed by a message argument. A string in the last position is only a name to look up.
      return (user.arguments as readonly Node[]).at(-1) !== literal;
    case "NewExpression": {
      // Only the values of a Map can be reasons. The members of a Set and the keys of a Map are only looked up.
      const [entries] = user.arguments as readonly { readonly elements?: readonly { elements?: readonly Node[] }[] }[];
      return entries?.elements?.some(({ elements }) => elements?.[1] === literal) ?? false;
    }
    default:
      return !NOT_REPORTED.has(user.type);
  }
}

function nameOf(node: unknown): string {
  return (node as { readonly name?: string } | undefined)?.name ?? "";
}

function walk(
  value: unknown,
  ancestors: readonly Node[],
  visit: (node: Node, ancestors: readonly Node[]) => void,
): void {
  if (typeof value !== "object" || value === null) return;
  const node = value as Node;
  const isNode = typeof node.type === "string";
  if (isNode) visit(node, ancestors);
  const path = isNode ? [...ancestors, node] : ancestors;
  for (const child of Object.values(value)) walk(child, path, visit);
}
