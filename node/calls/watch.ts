/**
 * Watched keys (WATCH … EXEC). The slot's leader, which is this node or a peer, tracks each key by a version number.
 * The versions are lost when the leadership ends or the link to the peer breaks. The current leader then searches its log
 * for changes since the mark of each WATCH (shard/changes/watch-marks.ts).
 *
 * Once its versions are lost, a watch counts as touched, and EXEC replies nil, in each of these cases:
 * - A WATCH has no mark, for example because its keys are in several slots.
 * - The current leader speaks a protocol without marks.
 * - A failover or a restart may have lost writes of the slot, which the client may have read. A restart can look like a
 *   hand-over, so a new term counts as a restart if a link of the client's node has also broken.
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

/** The part of `Routes` (routes.ts) from which a watch learns of leader changes. */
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

/** The version of a watched key in a slot that this node leads. */
interface Version {
  readonly key: DatabaseKey;
  readonly executor: SlotExecutor;
  readonly number: number;
}

export class Watch {
  /** The size that the watched keys charge to memory limits. */
  sizeBytes = 0;
  readonly #routes: SlotTerms;
  readonly #target: WatchTarget;
  /** The watch began at this topology epoch or a later one. */
  readonly #epoch: number;
  /** The count of broken links, and the slot's term, at the time when the watch began. */
  readonly #brokenLinkCount: number;
  readonly #term: number | undefined;
  /** The keys and mark of each WATCH command. Undefined once any WATCH had no mark. */
  #marked: MarkedKeys[] | undefined = [];
  #isBroken = false;
  /** The executors in `#here`, each with its `interruptionCount` at the time when its first key was watched. */
  readonly #interruptions = new Map<SlotExecutor, number>();
  /**
   * Where the versions of all watched keys are kept. `#here` holds them on this node, keyed by `nameOf`.
   * `#there` identifies them at a peer. At most one of the two is set.
   */
  #here: Map<string, Version> | undefined;
  #there: { readonly link: PeerLink; readonly id: number } | undefined;

  /** @param since the epoch and marks of a watch that began on a peer. */
  constructor(routes: SlotTerms, target: WatchTarget, since?: WatchSince) {
    this.#routes = routes;
    this.#target = target;
    this.#epoch = since?.epoch ?? routes.epoch;
    this.#brokenLinkCount = routes.brokenLinkCount;
    this.#term = routes.termOf(target.table.id, target.slot);
    for (const { keys, mark } of since?.watched ?? []) this.#note(keys, mark);
  }

  /** Whether a peer keeps the watch's versions. */
  get isThere(): boolean {
    return this.#there !== undefined;
  }

  get lastMark(): WatchMark | undefined {
    return this.#marked?.at(-1)?.mark;
  }

  /**
   * Watches keys on this node. A key that is already watched keeps its first version.
   * Returns false and changes nothing if a key's slot is not served here.
   */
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
   * Returns the fields that identify the watch in an EXEC sent over `link`, or undefined if the watch counts as touched.
   * The watch's id can be used only once, so a resent EXEC carries the marks instead.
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

  /** Releases the key versions on this node or at the peer. The watch then counts as touched. Every watch must be ended. */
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
    // Trust the log only if the leader's term is the topology's. A leader that restarted while the managers were down chose its
    // own term, and no topology reports that restart.
    const isAssigned = executor.log.leadTerm === this.#routes.termOf(this.#target.table.id, this.#target.slot);
    return since !== undefined && isAssigned && executor.areUnchanged(since.watched);
  }

  /**
   * Returns the epoch and marks from which a leader can check the watch in its log.
   * Returns undefined if no log can prove the watch intact.
   */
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
