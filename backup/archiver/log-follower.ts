/**
 * Fetches one table's log up to its very last write (docs/decisions/0038-archive.md#archiving-at-a-stop).
 * It polls the leaders, and reads the remaining entries from each node that stops or drops the table.
 * Once all replicas are gone, it extends the window to include the last write.
 *
 * Invariants
 * 1. Only one request at a time fetches entries of a slot.
 * 2. The window normally ends no later than any leader's last reply.
 *    It goes further only once all slots have stopped taking writes, and are fetched completely.
 */

import { delay } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { comparePositions } from "../../node/meta/api/backup-moment.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { SlotAssignment } from "../../node/meta/topology/topology.ts";
import { Gate } from "../../node/replication/gate.ts";
import { MAX_ARCHIVE_SLOTS, type SlotAnswer } from "../../node/wire/replication/archive.ts";
import type { LogPosition } from "../../node/wire/replication/binlog-sync.ts";
import type { LogFetcher } from "./log-fetcher.ts";
import { nameOfNode, type TableContext } from "./table-context.ts";

const ROUND_PAUSE_MS = 200;
const POLL_MS = 20;
/**
 * How long to wait for the nodes' last entries after a table's deletion.
 * The nodes learn of the deletion at about the same time as the archiver.
 */
const DELETION_MS = 5000;

/** A node that has announced that it takes no more writes to the table, and whose last log entries the archiver has fetched. */
interface EndedNode {
  /** The values of `NodeLinks.openedCount` and `linkedNodes` when `readLast` began for this node. They reveal later reconnections. */
  readonly openedCount: number;
  readonly linked: ReadonlySet<NodeId>;
  /** The slots whose logs the node refused to send. */
  readonly refused: ReadonlySet<number>;
}

export class LogFollower {
  readonly #context: TableContext;
  readonly #fetcher: LogFetcher;
  readonly #requests = new Gate(1);
  readonly #finished = new AbortController();
  readonly #ended = new Map<NodeId, EndedNode>();
  /** For each slot, the highest log position that a stopping node has reported, but up to which its entries could not be fetched. */
  readonly #missed = new Map<number, LogPosition>();
  /** The slots' assignments in the last topology that had the table. */
  #assignments: readonly SlotAssignment[] = [];

  constructor(context: TableContext, fetcher: LogFetcher) {
    this.#context = context;
    this.#fetcher = fetcher;
  }

  /** Fetches the log until `stop` aborts. Then fetches the entries written up to that time, unless `giveUp` aborts first. */
  async run({ stop, giveUp }: { readonly stop: AbortSignal; readonly giveUp: AbortSignal }): Promise<void> {
    const { clock, log, backlog } = this.#context;
    try {
      while (!stop.aborted) {
        if (!(await this.#round(giveUp))) await delay(clock, ROUND_PAUSE_MS, stop).catch(() => undefined);
      }
      await this.#awaitDeletion(giveUp);
      this.#fetcher.pollAllNow();
      await this.#round(giveUp);
      // Clients may still be writing, so fetch only up to the time that the leaders have just reported.
      const lastMs = log.most((chain) => chain.nowMs);
      for (let hasMore = true; hasMore && log.least((chain) => chain.timeMs) < lastMs;) {
        await delay(clock, 1, giveUp);
        this.#fetcher.pollAllNow();
        hasMore = (await this.#round(giveUp)) || backlog.sizeBytes >= backlog.limitBytes;
      }
    } finally {
      this.#finished.abort();
    }
  }

  /**
   * Fetches the remaining log entries from a node that is stopping or dropping this table. Never rejects.
   * @param isStoreFailing whether uploads are failing. If so, a full upload backlog makes this give up instead of waiting.
   */
  async readLast(node: NodeId, isStoreFailing: () => boolean): Promise<void> {
    const { clock, links, logger, table } = this.#context;
    const { signal } = this.#finished;
    const noticedMs = clock.monotonicMs();
    const ended = { openedCount: links.openedCount, linked: links.linkedNodes, refused: new Set<number>() };
    try {
      this.#fetcher.pollAllNow();
      await this.#round(signal);
      // Skip the slots that this node has handed over. The regular polls fetch those from their new leaders.
      const slots = this.#listSlotsOn(node).filter((slot) => {
        const leader = this.#fetcher.findLastLeader(slot);
        return leader === undefined || leader.node === node || leader.answeredMs < noticedMs;
      });
      const ends = new Map<number, LogPosition>();
      while (slots.length > 0) {
        for (const { state, from } of await this.#ask(node, slots, () => [])) {
          const slot = slots.shift() as number;
          if (state === "refused") ended.refused.add(slot);
          else ends.set(slot, from);
        }
      }
      await this.#readUpTo(node, ends, isStoreFailing);
      this.#ended.set(node, ended);
      this.#extendWindow();
    } catch (error) {
      if (signal.aborted) return;
      const fields = { table: table.name, node: nameOfNode(this.#context, node), reason: messageOf(error) };
      logger.warn(fields, "cannot read the last log entries of a node, so the archive may lack them");
    }
  }

  #round(signal: AbortSignal): Promise<boolean> {
    this.#assignments = this.#findAssignments() ?? this.#assignments;
    return this.#requests.run(() => this.#fetcher.round(signal));
  }

  #findAssignments(): readonly SlotAssignment[] | undefined {
    const { table, topology } = this.#context;
    const { tables, assignments } = topology();
    return tables.get(table.id)?.hashSeed === table.hashSeed ? assignments.get(table.id) : undefined;
  }

  #listSlotsOn(node: NodeId): number[] {
    return this.#assignments.flatMap(({ replicas }, slot) => (replicas.some((one) => one.node === node) ? slot : []));
  }

  /**
   * If the table was deleted, waits up to DELETION_MS until `readLast` has fetched the last entries from each of its nodes.
   * The nodes keep the deleted table's logs until then.
   */
  async #awaitDeletion(signal: AbortSignal): Promise<void> {
    const { clock, links } = this.#context;
    if (this.#findAssignments() !== undefined) return;
    const nodes = [...new Set(this.#assignments.flatMap(({ replicas }) => replicas.map(({ node }) => node)))];
    const isAwaited = (node: NodeId): boolean => links.isLinked(node) && this.#findEnded(node) === undefined;
    const untilMs = clock.monotonicMs() + DELETION_MS;
    while (nodes.some(isAwaited) && clock.monotonicMs() < untilMs) await delay(clock, POLL_MS, signal);
  }

  /** Sends one fetch request to the node. It may answer for only the first few of `slots`, but for at least one. */
  async #ask(
    node: NodeId,
    slots: readonly number[],
    knownOf: (slot: number) => readonly LogPosition[],
  ): Promise<readonly SlotAnswer[]> {
    const { links, wireTable } = this.#context;
    const { signal } = this.#finished;
    const asked = slots.slice(0, MAX_ARCHIVE_SLOTS).map((slot) => ({ slot, known: knownOf(slot) }));
    const answer = await links.fetch(node, { ...wireTable, acceptsFollower: true, slots: asked }, signal);
    signal.throwIfAborted();
    return answer.slots.slice(0, asked.length);
  }

  /**
   * Fetches from the node until each slot reaches its position in `ends`.
   * If the node cannot supply a slot's next entries, that slot is removed from `ends` and recorded in `#missed`.
   * If the node's log has a later term, it may replace entries that were already fetched, as after a failover.
   */
  async #readUpTo(node: NodeId, ends: Map<number, LogPosition>, isStoreFailing: () => boolean): Promise<void> {
    const { clock, log, backlog } = this.#context;
    const listBehind = (): number[] => [...ends].flatMap(([slot, end]) => (this.#lacks(slot, end) ? slot : []));
    const readSome = async (): Promise<void> => {
      const slots = listBehind();
      if (slots.length === 0) return;
      for (const [at, answer] of (await this.#ask(node, slots, (slot) => log.chains[slot]?.known ?? [])).entries()) {
        const slot = slots[at] as number;
        if (answer.entries.length > 0) {
          const before = log.pendingBytes;
          try {
            log.append(slot, answer);
          } finally {
            backlog.sizeBytes += log.pendingBytes - before;
          }
        } else {
          const [end, missed] = [ends.get(slot) as LogPosition, this.#missed.get(slot)];
          if (missed === undefined || comparePositions(end, missed) > 0) this.#missed.set(slot, end);
          ends.delete(slot);
        }
      }
    };
    while (listBehind().length > 0) {
      if (backlog.sizeBytes < backlog.limitBytes) await this.#requests.run(readSome);
      else if (isStoreFailing()) throw new OperatingError("StoreSlow", "the store fails, and the backlog is full");
      else await delay(clock, POLL_MS, this.#finished.signal);
    }
  }

  #lacks(slot: number, end: LogPosition | undefined): boolean {
    const chain = this.#context.log.chains[slot];
    return chain !== undefined && end !== undefined && comparePositions(end, chain.position) > 0;
  }

  /**
   * Returns the record of a node whose final logs were read.
   * Returns undefined if the node has reconnected since, because it may have restarted.
   */
  #findEnded(node: NodeId): EndedNode | undefined {
    const ended = this.#ended.get(node);
    return ended && !this.#context.links.wasOpenedAfter(node, ended.openedCount) ? ended : undefined;
  }

  /** Whether the slot's chain has every acknowledged write, and no replica accepts further writes. */
  #hasEnded(slot: number, { replicas }: SlotAssignment): boolean {
    const { log, links } = this.#context;
    if (log.chains[slot] === undefined || this.#lacks(slot, this.#missed.get(slot))) return false;
    if (replicas.every(({ node }) => this.#findEnded(node)?.refused.has(slot) === false)) return true;
    const leader = this.#fetcher.findLastLeader(slot);
    const last = leader && this.#findEnded(leader.node);
    if (last === undefined || last.refused.has(slot)) return false;
    const wasDown = (node: NodeId): boolean => !last.linked.has(node) && !links.wasOpenedAfter(node, last.openedCount);
    return replicas.every(({ node }) => this.#findEnded(node) !== undefined || wasDown(node));
  }

  /**
   * Extends the window to the table's last write, once every slot has stopped taking writes and is fully fetched.
   * A window ends at the time of the slot that is furthest behind. Without this step, it would end when the first node stopped.
   */
  #extendWindow(): void {
    const { log } = this.#context;
    const assignments = this.#assignments;
    if (assignments.length === 0 || !assignments.every((assignment, slot) => this.#hasEnded(slot, assignment))) return;
    // Add 1 ms to include the last entry itself. `chain.timeMs` stops 1 ms short of it, in case more entries have the same time.
    const lastMs = log.most((chain) => chain.timeMs) + 1;
    for (const chain of log.chains) if (chain !== undefined) chain.timeMs = lastMs;
    log.lastEntryMs = Math.max(log.lastEntryMs, lastMs);
  }
}
