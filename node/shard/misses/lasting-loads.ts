/** Loads the data of a lasting transaction on a remote disk, for one command at a time. Held tables and their replays use it. */

import { nextTurn } from "../../base/clock.ts";
import { Loads } from "../../engine/transactions/loads.ts";
import type { KeyedCommand } from "../long-runs/key-set.ts";
import type { LastingTransaction } from "../slot-data.ts";
import type { CallLoads, LoadRequest, NodeLoads } from "./call-loads.ts";

export class LastingLoads {
  /** The object that the run's transactions carry. */
  readonly carried: Loads;
  readonly #node: NodeLoads;
  readonly #request: Omit<LoadRequest, "steps">;
  /** Set from a command's first miss until `endCommand`. */
  #loads: CallLoads | undefined;

  constructor(node: NodeLoads, request: Omit<LoadRequest, "steps">) {
    this.#node = node;
    this.#request = request;
    this.carried = new Loads(request.kind);
  }

  /** Whether the current command should be attempted in a way that may miss. */
  get mayMiss(): boolean {
    return this.#loads?.mayMiss ?? this.#node.isDiskRemote;
  }

  /**
   * Makes an attempt that changes no data. Returns undefined if it had no miss, and otherwise the load to wait for.
   * @param work returns the transaction that has thrown MISS, if any.
   */
  attempt(step: KeyedCommand, work: () => LastingTransaction | undefined): Promise<unknown> | undefined {
    const loads = this.#loads;
    // Ignore a failed read. The command gets the error once it reads synchronously.
    const tryOnce = () => work()?.loadMissed(loads?.carried.pins).catch(nextTurn);
    const loading = loads === undefined ? tryOnce() : loads.attempt(tryOnce);
    if (loading === undefined) return undefined;
    if (loads !== undefined) return Promise.all([loading, loads.noteMiss()]);
    this.#loads = this.#node.open({ ...this.#request, steps: step.command.hasOneKey ? [] : [step] });
    return Promise.all([loading, this.#loads.loadKeys()]);
  }

  /** Releases the current command's pins. */
  endCommand(): void {
    this.#loads?.close();
    this.#loads = undefined;
  }
}
