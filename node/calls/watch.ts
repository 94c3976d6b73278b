/**
 * Watched keys (WATCH … EXEC). The leader that was asked knows them by their version numbers: this node, or a
 * peer that keeps them for this node. The versions are lost with that leadership, and with the link to the peer. Then the
 * present leader looks into its log from the mark of each WATCH on (shard/changes/watch-marks.ts).
 *
 * A watch counts as touched, so that EXEC answers nil, where its versions are lost and
 * - a WATCH has no mark, as with keys of several slots, or the present leader speaks a protocol without marks;
 * - the slot may have lost writes since, by a failover or a restart. The client may have read one of them.
 *   A restart can look like a hand-over, so a new term counts as one if a link of the client's node has broken as well.
 */

import type { TableId } from "../meta/ids.ts";
import { type SlotLayout, slotOf } from "../meta/slot.ts";
import { type DatabaseKey, nameOf } from "../meta/tables/databases.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import type { PeerLink } from "../peers/peer-link.ts";
import type { Executors, SlotExecutor } from "../shard/executor.ts";
import type { WatchMade, WatchSince } from "../wire/forwarding/watch.ts";
import { WATCH_MARKS_VERSION } from "../wire/protocol-version.ts";
import { watchedBytesOf } from "./watch-limit.ts";

/** What the topologies so far say of the slots' leaders (routes.ts). */
interface SlotTerms {
  readonly epoch: number;
  readonly brokenLinkCount: number;
  takeoverEpoch(table: TableId, slot: number): number;
  termOf(table: TableId, slot: number): number | undefined;
}

interface WatchTarget {
  readonly table: SlotLayout & { readonly id: TableId; readonly isConsistent?: boolean };
  readonly slot: number;
}

/** What a leader on this node knows of a key. */
interface Version {
  readonly key: DatabaseKey;
  readonly executor: SlotExecutor;
  readonly number: number;
}

export class Watch {
  /** What its keys count as against a limit of memory. */
  sizeBytes = 0;
  readonly #routes: SlotTerms;
  readonly #target: WatchTarget;
  /** It began at this epoch or a later one. */
  readonly #epoch: number;
  /** These two as they were when it began. */
  readonly #brokenLinkCount: number;
  readonly #term: number | undefined;
  /** One for each WATCH; undefined once one of them had no mark. */
  #marked: MarkedKeys[] | undefined = [];
  #isBroken = false;
  /** The executors of `#here`, each with its count of interruptions when it was first asked. */
  readonly #interruptions = new Map<SlotExecutor, number>();
  /** At most one of these two is set, and that one has all keys. The first has them by `nameOf`. */
  #here: Map<string, Version> | undefined;
  #there: { readonly link: PeerLink; readonly id: number } | undefined;

  /** @param since is what a peer says of a watch that began there. */
  constructor(routes: SlotTerms, target: WatchTarget, since?: WatchSince) {
    this.#routes = routes;
    this.#target = target;
    this.#epoch = since?.epoch ?? routes.epoch;
    this.#brokenLinkCount = routes.brokenLinkCount;
    this.#term = routes.termOf(target.table.id, target.slot);
    for (const { keys, mark } of since?.watched ?? []) this.#note(keys, mark);
  }

  /** Whether a peer keeps it. */
  get isThere(): boolean {
    return this.#there !== undefined;
  }

  get lastMark(): WatchMark | undefined {
    return this.#marked?.at(-1)?.mark;
  }

  /** A key that is watched already keeps its first version. False, with nothing done, where a key's slot is not served here. */
  addHere(executors: Executors, keys: readonly DatabaseKey[]): boolean {
    const { table, slot } = this.#target;
    const home = executors.find(table.id, slot);
    const leaders = keys.map(({ key }) => executors.find(table.id, slotOf(key, 0, key.length, table)));
    if (home === undefined || !leaders.every((one) => one?.isServing)) return false;
    const versions = this.#isEmpty && !this.#isBroken ? new Map<string, Version>() : this.#versionsAt(home);
    if (versions === undefined) this.#forgetHere();
    this.#here = versions;
    this.#forgetThere();
    this.#note(keys, leaders.every((one) => one === home) ? home.markWatch(keys) : undefined);
    for (const [i, key] of keys.entries()) {
      const name = nameOf(key);
      if (versions === undefined || versions.has(name)) continue;
      const executor = leaders[i] as SlotExecutor;
      this.#interruptions.getOrInsert(executor, executor.interruptionCount);
      versions.set(name, { key, executor, number: executor.watchVersion(key) });
    }
    return true;
  }

  /** @param home is the executor of the watch's own slot. */
  isIntactHere(home: SlotExecutor): boolean {
    if (this.#isBroken) return false;
    const versions = this.#versionsAt(home);
    if (versions === undefined) return this.#isIntactInLog(home);
    return versions.values().every(isCurrent);
  }

  /** A peer has answered a WATCH of these keys. */
  noteThere(link: PeerLink, keys: readonly DatabaseKey[], { watchId, mark }: WatchMade): void {
    this.#forgetThere();
    this.#forgetHere();
    if (watchId !== undefined) this.#there = { link, id: watchId };
    if (this.#isBroken || !this.#isEmpty) this.#forgetThere();
    this.#note(keys, mark);
  }

  /**
   * How an EXEC that is sent over `link` now names the watch; undefined where it counts as touched. An id is used up by
   * that, so an EXEC that comes back goes by the marks.
   */
  takeFor(link: PeerLink): { readonly watchId?: number; readonly since?: WatchSince } | undefined {
    if (this.#there?.link === link) {
      const watchId = this.#there.id;
      this.#there = undefined;
      return { watchId };
    }
    this.#forgetThere();
    const since = link.version >= WATCH_MARKS_VERSION ? this.#since() : undefined;
    return since && { since };
  }

  /** Lets go of what its leaders keep. From now on it counts as touched. Every watch must be ended. */
  end(): void {
    this.#forgetHere();
    this.#forgetThere();
    this.#isBroken = true;
  }

  get #isEmpty(): boolean {
    return this.#marked?.length === 0;
  }

  #note(keys: readonly DatabaseKey[], mark: WatchMark | undefined): void {
    this.sizeBytes += watchedBytesOf(keys);
    if (mark === undefined) this.#marked = undefined;
    else this.#marked?.push({ keys, mark });
  }

  #versionsAt(home: SlotExecutor): Map<string, Version> | undefined {
    const isKept = ([executor, interruptionCount]: [SlotExecutor, number]) =>
      executor.interruptionCount === interruptionCount && (executor === home || executor.slot !== home.slot);
    return this.#interruptions.entries().every(isKept) ? this.#here : undefined;
  }

  #isIntactInLog(executor: SlotExecutor): boolean {
    const since = this.#since();
    // A leader that has restarted while the managers were away leads in a term of its own, and no topology reports that.
    const isAssigned = executor.log.leadTerm === this.#routes.termOf(this.#target.table.id, this.#target.slot);
    return since !== undefined && isAssigned && executor.areUnchanged(since.watched);
  }

  /** Undefined where no log can show that the watch is intact. */
  #since(): WatchSince | undefined {
    const { table, slot } = this.#target;
    const hasLinkBroken = this.#routes.brokenLinkCount > this.#brokenLinkCount;
    // A consistent table shows no write that a restart could lose.
    const mayHaveRestarted = hasLinkBroken && !table.isConsistent && this.#routes.termOf(table.id, slot) !== this.#term;
    const mayLackWrites = mayHaveRestarted || this.#routes.takeoverEpoch(table.id, slot) > this.#epoch;
    if (this.#isBroken || this.#marked === undefined || this.#isEmpty || mayLackWrites) return undefined;
    return { epoch: this.#epoch, watched: this.#marked };
  }

  #forgetHere(): void {
    for (const { key, executor, number } of this.#here?.values() ?? []) executor.releaseVersion(key, number);
    this.#here = undefined;
    this.#interruptions.clear();
  }

  #forgetThere(): void {
    this.#there?.link.send("unwatch", 0, { watchId: this.#there.id });
    this.#there = undefined;
  }
}

function isCurrent({ key, executor, number }: Version): boolean {
  if (!executor.isServing) return false;
  const current = executor.watchVersion(key);
  executor.releaseVersion(key, current);
  return current === number;
}
