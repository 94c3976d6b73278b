/** Implements SessionScripts, the operations behind SCRIPT and FUNCTION. Also provides the INFO fields about scripts. */

import type { Clock } from "../../base/clock.ts";
import { noTableText } from "../../calls/replies/refusals.ts";
import { busyText } from "../../calls/scripts/running-scripts.ts";
import type { Scripting } from "../../calls/scripts/scripting.ts";
import type { TableView } from "../../calls/tables.ts";
import { sizeOfLibrary } from "../../scripts/catalog.ts";
import type { SessionScripts } from "../commands/scripting-port.ts";

export function createSessionScripts(scripting: Scripting, clock: Clock, viewOf: () => TableView): SessionScripts {
  const { evals, peers, running } = scripting;
  const tableOf = () => viewOf().id;
  const refusal = () => (viewOf().exists ? undefined : noTableText(viewOf().name));
  return {
    load: (body) => refusal() ?? evals.add(tableOf(), body, true),
    exist: async (shas) => {
      const table = tableOf();
      const missing = shas.filter((sha) => evals.cache.bySha(table, sha) === undefined);
      const elsewhere = await peers.findExisting(
        table,
        missing.filter(({ length }) => length === 40),
      );
      const absent = new Set(missing).difference(elsewhere);
      return shas.map((sha) => !absent.has(sha));
    },
    flush: () => {
      evals.flush(tableOf());
      return peers.flush(tableOf());
    },
    kill: (kind) => scripting.kill(tableOf(), kind),
    describeFunctions: async () => {
      const script = running.find(tableOf());
      if (script?.kind === "eval") return busyText(script.kind);
      if (script !== undefined) {
        return { ...script, running: { ...script, durationMs: Math.floor(clock.monotonicMs() - script.sinceMs) } };
      }
      const catalog = refusal() ?? (await scripting.fetchCatalog(tableOf()));
      if (typeof catalog === "string") return catalog;
      return { running: undefined, libraryCount: catalog.libraries.size, functionCount: catalog.functionCount };
    },
  };
}

/**
 * Returns the script fields of INFO memory, summed over all tables.
 * A function library is counted only if this node has it in memory, from when it last read or changed it.
 */
export function describeScripts({ evals, functions, runner }: Scripting): Readonly<Record<string, number>> {
  const [evalBytes, functionBytes] = [runner.sandboxes.usedBytes("eval"), runner.sandboxes.usedBytes("function")];
  const libraries = [...functions.store.catalogs].flatMap((catalog) => [...catalog.libraries.values()]);
  const libraryBytes = libraries.reduce((sum, library) => sum + sizeOfLibrary(library), 0);
  return {
    used_memory_lua: evalBytes,
    used_memory_vm_eval: evalBytes,
    used_memory_scripts_eval: evals.cache.sizeBytes,
    number_of_cached_scripts: evals.cache.count,
    number_of_functions: libraries.reduce((sum, library) => sum + library.functions.length, 0),
    number_of_libraries: libraries.length,
    used_memory_vm_functions: functionBytes,
    used_memory_vm_total: evalBytes + functionBytes,
    used_memory_functions: libraryBytes,
    used_memory_scripts: evals.cache.sizeBytes + libraryBytes,
  };
}
