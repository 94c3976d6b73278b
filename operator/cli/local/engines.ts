/**
 * The `--engine` flags of a local cluster's nodes. A running node gets a new flag only at its turn, so a crash never starts a
 * second conversion. RocksDB is named only for a node that needs converting, since a new database gets it without the flag.
 */

import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import { engineOf } from "../../../node/meta/reports/engine-report.ts";
import type { StorageEngine } from "../../../node/meta/storage-engine.ts";
import { engineFlagsOf } from "../../api/v1alpha1/cluster/storage-engines.ts";
import type { ProcessSpec } from "./supervisor.ts";

export class LocalEngines {
  /** By process name. */
  readonly #flags = new Map<string, StorageEngine>();

  /**
   * Takes over a plan's engine.
   * @param starting the node processes that do not run yet.
   * @returns the processes that were started for an engine that is no longer wanted.
   */
  adopt(wanted: StorageEngine | undefined, starting: readonly string[]): string[] {
    const outdated = [...this.#flags].filter(([, engine]) => engine !== wanted).map(([process]) => process);
    for (const process of [...outdated, ...starting]) this.#flags.delete(process);
    if (wanted === "LevelDB") for (const process of starting) this.set(process, wanted);
    return outdated;
  }

  /** Takes effect at the next start of the process. */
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

/** Whether the node has the other engine, or would give an empty database the other one. */
export function needsRestart({ load }: NodeReply, wanted: StorageEngine): boolean {
  return (engineOf(load) ?? wanted) !== wanted || (load?.storage?.requested ?? "RocksDB") !== wanted;
}
