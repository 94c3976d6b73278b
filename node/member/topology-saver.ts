/**
 * Writes the newest topology to the data directory, retries until that succeeds, and tracks which topology is on disk.
 * If several topologies arrive during a write, only the last is written next.
 */

import { type BackoffOptions, backoffMs } from "../base/backoff.ts";
import { type Clock, delay } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { Topology } from "../meta/topology/topology.ts";

export interface TopologySaverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Writes a topology, and resolves when it is durable. */
  readonly write: (topology: Topology) => Promise<void>;
  /** After this signal aborts, a failed write is not retried. */
  readonly signal: AbortSignal;
}

const RETRY: BackoffOptions = { initialMs: 100, maxMs: 2000 };

export class TopologySaver {
  /** The topology that is on disk, which a restart would read. */
  kept: Topology | undefined;
  readonly #deps: TopologySaverDeps;
  readonly #listeners = new Set<() => void>();
  #unwritten: Topology | undefined;
  #writing: Promise<void> | undefined;

  constructor(deps: TopologySaverDeps) {
    this.#deps = deps;
  }

  onKept(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  keep(topology: Topology): void {
    this.#unwritten = topology;
    this.#writing ??= this.#write();
  }

  async idle(): Promise<void> {
    await this.#writing;
  }

  async #write(): Promise<void> {
    const { clock, logger, signal, write } = this.#deps;
    let failureCount = 0;
    while (this.#unwritten !== undefined) {
      const topology = this.#unwritten;
      this.#unwritten = undefined;
      try {
        await write(topology);
      } catch (error) {
        if (failureCount === 0) logger.error({ error }, "the topology could not be written to the data directory");
        if (signal.aborted) break;
        this.#unwritten ??= topology;
        await delay(clock, backoffMs(RETRY, failureCount++, 1), signal).catch(() => undefined);
        continue;
      }
      failureCount = 0;
      this.kept = topology;
      for (const listener of [...this.#listeners]) listener();
    }
    this.#writing = undefined;
  }
}
