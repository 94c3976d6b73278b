/**
 * Handles damage that a running node finds in its database or binlog.
 * - If all its slots have other replicas, the node hands over its slots and shuts down cleanly.
 *   program/run-node.ts then has the data copied back from those replicas.
 * - Otherwise the node keeps serving the data that is still readable.
 */

import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { isStoreDamage } from "../engine/store/store.ts";

/** The error code with which a node stops after finding damaged data, so that its slots can be copied from other replicas. */
export const DAMAGE_FOUND = "DamageFound";

export interface DamageWatchDeps {
  readonly log: Pick<Logger, "error">;
  /** Whether every slot of this node has another replica, and the managers have not refused to replace the node. */
  readonly canBeReplaced: () => boolean;
  readonly stop: (reason: OperatingError) => void;
}

export function isDamage(error: unknown): boolean {
  return isStoreDamage(error) || codeOf(error) === "BinlogCorrupt";
}

export class DamageWatch {
  /** The first damage that was found since the start. */
  damage: string | undefined;
  readonly #deps: DamageWatchDeps;

  constructor(deps: DamageWatchDeps) {
    this.#deps = deps;
  }

  readonly report = (error: unknown): void => {
    if (this.damage !== undefined) return;
    const { log, canBeReplaced, stop } = this.#deps;
    this.damage = messageOf(error);
    if (canBeReplaced()) {
      log.error({ error }, "found damaged data: this node hands over its slots, and will be refilled from the others");
      stop(new OperatingError(DAMAGE_FOUND, this.damage, { cause: error }));
    } else {
      log.error({ error }, "found damaged data that no other replica can replace: commands that need them fail");
    }
  };
}
