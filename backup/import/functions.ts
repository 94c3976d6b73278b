/**
 * Copies function libraries by their source code, which also works between servers whose FUNCTION DUMP formats differ.
 * Each master of a Redis Cluster has its own libraries, so all masters are read and written. A copy may be repeated.
 */

import { codeOf, messageOf } from "../../node/base/errors.ts";
import type { ClusterNode } from "../../operator/redis/link.ts";
import { errorReplyOf, fieldsOf, itemsOf, type Server } from "../../operator/redis/server.ts";
import { findMasters, type ServerFacts } from "../../operator/redis/survey.ts";
import type { Ends, Plan } from "./preflight.ts";

export interface FunctionsOutcome {
  /** Libraries that the target now has with the source's code. */
  readonly copiedCount: number;
  /** Names of the libraries that the target already had with other code. */
  readonly kept: readonly string[];
  /** What was not copied, each with its reason. */
  readonly failures: readonly string[];
}

const LIST_BYTES = 256 * 1024 * 1024;
const NO_SUCH_COMMAND = /unknown|unsupported/i;

/** The code of each library by its name. */
export type Libraries = ReadonlyMap<string, Buffer>;

export async function copyFunctions(ends: Ends, plan: Plan, isReplacing: boolean): Promise<FunctionsOutcome> {
  const { libraries, failures } = await readLibraries(ends.source, plan.source);
  const loaded = await loadLibraries(ends.target, plan.target, { libraries, isReplacing });
  return { ...loaded, failures: [...failures, ...loaded.failures] };
}

/** The libraries of all masters, and what could not be read, each with its reason. */
export async function readLibraries(
  source: Server,
  facts: ServerFacts,
): Promise<{ readonly libraries: Libraries; readonly failures: readonly string[] }> {
  const failures = new Map<string, string>();
  const libraries = new Map<string, Buffer>();
  try {
    for (const { node } of await findMasters(source, facts)) {
      for (const [name, code] of await listLibraries(source, node)) {
        if (libraries.get(name)?.equals(code) === false) failures.set(name, "its code differs between the masters");
        libraries.set(name, code);
      }
    }
  } catch (error) {
    const failure = `function libraries, if there are any: ${reasonOf(error)}; --no-functions skips them`;
    return { libraries: new Map(), failures: [failure] };
  }
  for (const name of failures.keys()) libraries.delete(name);
  return { libraries, failures: describeFailures(failures) };
}

export async function loadLibraries(
  target: Server,
  facts: ServerFacts,
  { libraries, isReplacing }: { readonly libraries: Libraries; readonly isReplacing: boolean },
): Promise<FunctionsOutcome> {
  const failures = new Map<string, string>();
  const kept = new Set<string>();
  for (const { node } of libraries.size === 0 ? [] : await findMasters(target, facts)) {
    const present = await listLibraries(target, node).catch((error: unknown) => void reasonOf(error));
    for (const [name, code] of libraries) {
      const old = present?.get(name);
      if (failures.has(name) || old?.equals(code)) continue;
      if (old !== undefined && !isReplacing) kept.add(name);
      else {
        const load = ["FUNCTION", "LOAD", ...(isReplacing ? ["REPLACE"] : []), code];
        await target.callAt(node, load).catch((error: unknown) => failures.set(name, reasonOf(error)));
      }
    }
  }
  return {
    copiedCount: [...libraries.keys()].filter((name) => !kept.has(name) && !failures.has(name)).length,
    kept: [...kept],
    failures: describeFailures(failures),
  };
}

function describeFailures(reasons: ReadonlyMap<string, string>): string[] {
  return [...reasons].map(([name, reason]) => `function library ${JSON.stringify(name)}: ${reason}`);
}

/** A server without FUNCTION has none. */
async function listLibraries(server: Server, node: ClusterNode): Promise<Libraries> {
  const reply = await server.callAt(node, ["FUNCTION", "LIST", "WITHCODE"], LIST_BYTES).catch((error: unknown) => {
    if (NO_SUCH_COMMAND.test(errorReplyOf(error))) return [];
    throw error;
  });
  const libraries = itemsOf(reply).map(fieldsOf);
  return new Map(libraries.map((fields) => [String(fields.get("library_name")), fields.get("library_code") as Buffer]));
}

/** The message of a refusal, without the arguments that an unknown command repeats. Rethrows any other failure. */
function reasonOf(error: unknown): string {
  if (codeOf(error) !== "Refused" && codeOf(error) !== "TooLarge") throw error;
  return messageOf(error).replace(/, with args beginning with.*/s, "");
}
