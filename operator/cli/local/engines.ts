/**
 * The `--engine` flags of a local cluster's nodes. A running node's flag changes only when that node is due to convert, so a
 * restart after a crash never starts a second conversion. RocksDB is the default for a new database, so it is passed only to a
 * node that needs converting.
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
   * Updates the `--engine` flags for a new plan that asks for the engine `wanted`.
   * `starting` lists the node processes that are not running yet.
   * @returns the processes that were started with a flag for a different engine.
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

/** Whether the node's current engine, or the engine that it would use for a new database, differs from `wanted`. */
export function needsRestart({ load }: NodeReply, wanted: StorageEngine): boolean {
  return (engineOf(load) ?? wanted) !== wanted || (load?.storage?.requested ?? "RocksDB") !== wanted;
}
