/**
 * Tracks the `--engine` flag of each node of a local cluster. If a node starts with a flag that differs from the engine of its
 * data, it converts the data.
 * - A running node gets the new flag only just before its planned restart. Otherwise a crash would start its conversion early.
 * - `--engine` is set to RocksDB only for a node that must convert, because new databases use RocksDB anyway.
 */

import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import { engineOf } from "../../../node/meta/reports/engine-report.ts";
import type { StorageEngine } from "../../../node/meta/storage-engine.ts";
import { engineFlagsOf } from "../../api/v1alpha1/cluster/storage-engines.ts";
import type { ProcessSpec } from "./supervisor.ts";

export class LocalEngines {
  /** The value of `--engine`, by process name. */
  readonly #flags = new Map<string, StorageEngine>();

  /**
   * Called for each new plan. Drops the `--engine` flags that differ from the plan's engine `wanted`, and returns the names of
   * the processes that had them.
   * @param starting the node processes that are about to start. They get the flag at once if `wanted` is LevelDB.
   */
  adopt(wanted: StorageEngine | undefined, starting: readonly string[]): string[] {
    const outdated = [...this.#flags].filter(([, engine]) => engine !== wanted).map(([process]) => process);
    for (const process of [...outdated, ...starting]) this.#flags.delete(process);
    if (wanted === "LevelDB") for (const process of starting) this.set(process, wanted);
    return outdated;
  }

  /** Sets a process's `--engine` flag, which takes effect at its next start. */
  set(process: string, engine: StorageEngine): void {
    this.#flags.set(process, engine);
  }

  addFlags(specs: readonly ProcessSpec[]): ProcessSpec[] {
    return specs.map((spec) => {
      const flags = Object.entries(engineFlagsOf(this.#flags.get(spec.name)));
      return { ...spec, args: [...spec.args, ...flags.flatMap(([flag, value]) => [`--${flag}`, value])] };
    });
  }
}

/**
 * Whether the node must restart to use the storage engine `wanted`.
 * This is the case if its data is in another engine, or if it is configured to create new databases with another engine.
 */
export function needsRestart({ load }: NodeReply, wanted: StorageEngine): boolean {
  return (engineOf(load) ?? wanted) !== wanted || (load?.storage?.requested ?? "RocksDB") !== wanted;
}
