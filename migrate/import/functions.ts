/**
 * Copies function libraries by their source code, which also works between servers whose FUNCTION DUMP formats differ.
 * Each master of a Redis Cluster has its own libraries, so all masters are read and written. A copy may be repeated.
 */

import { codeOf, messageOf } from "../../node/base/errors.ts";
import type { ClusterNode } from "../../operator/redis/link.ts";
import { errorReplyOf, fieldsOf, itemsOf, type Server } from "../../operator/redis/server.ts";
import { findMasters, isAtLeast, readInfo, type ServerFacts } from "../../operator/redis/survey.ts";
import type { Ends, Plan } from "./preflight.ts";

export interface FunctionsOutcome {
  /** The number of the source's libraries that the target now has with identical code. */
  readonly copiedCount: number;
  /** The libraries that were not copied, because the target has a library of the same name with different code. */
  readonly kept: readonly string[];
  /** One message for each function library that was not copied, with the reason. */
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

interface MirrorOptions {
  /** If true, any library that exists only in the target is deleted, even if this import did not copy it there. */
  readonly ownsAll: boolean;
  /** True if the import continues an earlier run. A library that only the target has may then have come from that run. */
  readonly isResumed: boolean;
}

/**
 * Keeps the target's function libraries equal to those of a live source.
 * Without `ownsAll`, it deletes only libraries that it once saw in the source.
 */
export class FunctionMirror {
  readonly #ends: Ends;
  readonly #plan: Plan;
  readonly #options: MirrorOptions;
  readonly #seenNames = new Set<string>();

  constructor(ends: Ends, plan: Plan, options: MirrorOptions) {
    this.#ends = ends;
    this.#plan = plan;
    this.#options = options;
  }

  async begin(): Promise<void> {
    await this.#readSource();
  }

  /** Copies and deletes libraries to match the source. Returns a message for each remaining difference. */
  async sync(): Promise<readonly string[]> {
    const { libraries, failures } = await this.#readSource();
    // Delete obsolete libraries before loading.
    // If a function has moved to a new library, its old library would make that load fail.
    const undeleted = failures.length > 0 ? [] : await this.#deleteExtra(libraries);
    const load = () => loadLibraries(this.#ends.target, this.#plan.target, { libraries, isReplacing: true });
    let loaded = await load();
    // Retry as long as each attempt has fewer failures.
    // If a function has moved from library A to B, then B loads only after A is replaced.
    for (let count = libraries.size; loaded.failures.length > 0 && loaded.failures.length < count;) {
      count = loaded.failures.length;
      loaded = await load();
    }
    return [...failures, ...undeleted, ...loaded.failures];
  }

  async #readSource(): ReturnType<typeof readLibraries> {
    const found = await readLibraries(this.#ends.source, this.#plan.source);
    for (const name of found.libraries.keys()) this.#seenNames.add(name);
    return found;
  }

  async #deleteExtra(libraries: Libraries): Promise<string[]> {
    const { target } = this.#ends;
    const { ownsAll, isResumed } = this.#options;
    const failures = new Map<string, string>();
    for (const { node } of await findMasters(target, this.#plan.target)) {
      // If the target refuses FUNCTION LIST, assume that it has every library that was ever seen in the source.
      const present = await listLibraries(target, this.#plan.target, node).catch(
        (error: unknown) => void reasonOf(error),
      );
      for (const name of present?.keys() ?? this.#seenNames) {
        if (libraries.has(name)) continue;
        if (ownsAll || this.#seenNames.has(name)) {
          const note = (error: unknown) =>
            failures.set(name, `it could not be deleted in the target: ${reasonOf(error)}`);
          await target.callAt(node, ["FUNCTION", "DELETE", name]).catch(note);
        } else if (isResumed) {
          failures.set(name, "only the target has it; delete it there if an earlier run of this import copied it");
        }
      }
    }
    return describeFailures(failures);
  }
}

/** Returns the libraries of all masters, and a message for each failure to read them. */
export async function readLibraries(
  source: Server,
  facts: ServerFacts,
): Promise<{ readonly libraries: Libraries; readonly failures: readonly string[] }> {
  const failures = new Map<string, string>();
  const libraries = new Map<string, Buffer>();
  try {
    for (const { node } of await findMasters(source, facts)) {
      for (const [name, code] of await listLibraries(source, facts, node)) {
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
    const present = await listLibraries(target, facts, node).catch((error: unknown) => void reasonOf(error));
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

/**
 * Returns a node's function libraries.
 * If the node refuses FUNCTION LIST, this throws, except where it certainly has no libraries:
 * the server is too old to know the command, or INFO shows zero libraries.
 */
export async function listLibraries(server: Server, facts: ServerFacts, node: ClusterNode): Promise<Libraries> {
  const hasFunctions = facts.product === "Valkey" || (facts.product === "Redis" && isAtLeast(facts, 7));
  const reply = await server
    .callAt(node, ["FUNCTION", "LIST", "WITHCODE"], LIST_BYTES)
    .catch(async (error: unknown) => {
      if (codeOf(error) !== "Refused") throw error;
      if (!hasFunctions && NO_SUCH_COMMAND.test(errorReplyOf(error))) return [];
      if (hasFunctions && (await readInfo(server, node, "memory")).get("number_of_libraries") === "0") return [];
      throw error;
    });
  const libraries = itemsOf(reply).map(fieldsOf);
  return new Map(libraries.map((fields) => [String(fields.get("library_name")), fields.get("library_code") as Buffer]));
}

/** Returns a refusal's message, without the arguments that an "unknown command" error echoes. Rethrows any other error. */
function reasonOf(error: unknown): string {
  if (codeOf(error) !== "Refused" && codeOf(error) !== "TooLarge") throw error;
  return messageOf(error).replace(/, with args beginning with.*/s, "");
}
