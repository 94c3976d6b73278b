/**
 * Gives archivers time to read a log's last entries when this node stops, a table is deleted,
 * or a table's archiving is turned off (docs/decisions/0038-archive.md#archiving-at-a-stop).
 *
 * Invariants
 * 1. The node announces the end of a log as final only after it has stopped acknowledging writes to that log.
 * 2. Every wait has a timeout. The node does not wait at all if no archiver is connected.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TableId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import { ALL_TABLES, ARCHIVE_END_MS, type ArchiveEnding } from "../../wire/replication/archive.ts";
import type { Channel } from "../channel.ts";
import { waitForProgress } from "../streams/follower-waits.ts";

/**
 * The node stops waiting for an archiver that has been silent for this long.
 * A working archiver repeats ArchiveHold much more often.
 */
const SILENCE_MS = 3000;
/**
 * How long archivers can still read a table's log after the table has stopped being archived.
 * An archiver notices the change within a second.
 */
const FORMER_MS = 30_000;

interface Ending {
  readonly notice: ArchiveEnding;
  /** The archivers that are still reading. Each sends ArchiveRelease when it has finished. */
  readonly awaited: Set<Channel>;
}

export class ArchiveEnds {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The monotonic time of each archiver's last ArchiveHold. */
  readonly #archivers = new Map<Channel, number>();
  /** The log endings that wait for archivers, by the id of their ArchiveEnding message. */
  readonly #endings = new Map<number, Ending>();
  readonly #former = new Map<TableId, { readonly hashSeed: string; readonly untilMs: number }>();
  readonly #listeners = new Set<() => void>();
  #topology: Topology | undefined;
  #isStopping = false;
  #lastId = 0;

  constructor(deps: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = deps.clock;
    this.#logger = deps.logger;
  }

  readonly handlers = {
    archiveHold: (channel: Channel): void => {
      const isNew = !this.#archivers.has(channel);
      this.#archivers.set(channel, this.#clock.monotonicMs());
      if (!isNew) return;
      if (this.#isStopping) this.#announceOn(channel);
      for (const [id, { notice, awaited }] of this.#endings) {
        awaited.add(channel);
        channel.send("archiveEnding", id, notice);
      }
    },
    archiveRelease: (channel: Channel, id: number): void => {
      this.#endings.get(id)?.awaited.delete(channel);
      this.#notify();
    },
  };

  onClose(channel: Channel): void {
    if (!this.#archivers.delete(channel)) return;
    for (const { notice, awaited } of this.#endings.values()) if (awaited.delete(channel)) this.#warn(notice);
    this.#notify();
  }

  /**
   * Notes which tables have stopped being archived.
   * Call it with each topology, before the replicas get their roles from that topology.
   */
  apply(topology: Topology): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [id, { untilMs }] of this.#former) if (untilMs <= nowMs) this.#former.delete(id);
    for (const { id, hashSeed, isArchived } of this.#topology?.tables.values() ?? []) {
      if (isArchived && !topology.tables.get(id)?.isArchived)
        this.#former.set(id, { hashSeed, untilMs: nowMs + FORMER_MS });
    }
    // Stop serving the log of a table that is being restored. The archive must not end with the first writes of a restore.
    for (const id of this.#former.keys()) if (topology.tables.get(id)?.isRestoring) this.#former.delete(id);
    this.#topology = topology;
  }

  /**
   * Returns the hash seed of a table whose archiving ended less than FORMER_MS ago, and otherwise undefined.
   * Archivers may still read such a table's log, and identify the table by its id and this seed.
   */
  findFormerSeed(table: TableId): string | undefined {
    const former = this.#former.get(table);
    return former !== undefined && former.untilMs > this.#clock.monotonicMs() ? former.hashSeed : undefined;
  }

  /** Whether the table was deleted a moment ago, and an archiver may lack its last entries. */
  awaitsArchiver(table: TableId): boolean {
    return this.#archivers.size > 0 && !this.#topology?.tables.has(table) && this.findFormerSeed(table) !== undefined;
  }

  /** Notifies the archivers that this node is stopping. An archiver that is also stopping then waits for this node's last entries. */
  announceStop(): void {
    this.#isStopping = true;
    for (const channel of this.#archivers.keys()) this.#announceOn(channel);
  }

  /** Resolves when each archiver has read the table's logs to their ends, or has timed out. Never rejects. */
  async finish(table: TableId | typeof ALL_TABLES): Promise<void> {
    const clock = this.#clock;
    const id = ++this.#lastId;
    const notice = { table, isFinal: true };
    const awaited = new Set(this.#archivers.keys());
    this.#endings.set(id, { notice, awaited });
    for (const channel of awaited) channel.send("archiveEnding", id, notice);
    const startMs = clock.monotonicMs();
    while (awaited.size > 0) {
      const heardMs = Math.max(startMs, ...awaited.values().map((channel) => this.#archivers.get(channel) ?? 0));
      const timeoutMs = Math.min(startMs + ARCHIVE_END_MS, heardMs + SILENCE_MS) - clock.monotonicMs();
      if (timeoutMs <= 0) break;
      await waitForProgress(() => awaited.size === 0, { timeoutMs }, { source: this, clock });
    }
    this.#endings.delete(id);
    if (awaited.size > 0) this.#warn(notice);
  }

  #warn({ table }: ArchiveEnding): void {
    const fields = table === ALL_TABLES ? {} : { table };
    this.#logger.warn(fields, "the archiver did not read the last log entries in time, so the archive may lack them");
  }

  onProgress(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  #announceOn(channel: Channel): void {
    channel.send("archiveEnding", 0, { table: ALL_TABLES, isFinal: false });
  }

  #notify(): void {
    for (const changed of [...this.#listeners]) changed();
  }
}
