/**
 * Detects changes to watched keys between WATCH and EXEC. Normally the slot's leader keeps a version number for each watched key.
 * The versions are lost if the leader changes, or if the link to it breaks. As a fallback, the current leader then searches its
 * log for changes. It starts at the log position, or mark, that each WATCH recorded (shard/changes/watch-marks.ts).
 *
 * The fallback is impossible in the following cases, so EXEC replies nil:
 * - A WATCH has no mark, for example because its keys are in several slots.
 * - A failover or a restart may have lost writes that the client has read. The topology cannot always distinguish a restart from
 *   a hand-over. So a new term counts as a restart if a link of the client's node has also broken.
 */

import type { TableId } from "../meta/ids.ts";
import { type SlotLayout, slotOf } from "../meta/slot.ts";
import { type DatabaseKey, nameOf } from "../meta/tables/databases.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import type { PeerLink } from "../peers/peer-link.ts";
import type { Executors, SlotExecutor } from "../shard/executor.ts";
import type { WatchMade, WatchSince } from "../wire/forwarding/watch.ts";
import { watchedBytesOf } from "./watch-limit.ts";
import { type Version, WatchStart } from "./watch-start.ts";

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

export class Watch {
  /** The size of the watched keys, as counted against the memory limits for watches. */
  sizeBytes = 0;
  /** After the result `watchLoad`, this resolves when the call may be tried again. */
  loaded: Promise<void> | undefined;
  /** The WATCH that is waiting for the disk. */
  #start: WatchStart | undefined;
  readonly #routes: SlotTerms;
  readonly #target: WatchTarget;
  /** A lower bound for the topology epoch at which the watch began. */
  readonly #epoch: number;
  /**
   * The values of `Routes.brokenLinkCount` and of the slot's term when the watch began.
   * If both have changed since, the leader may have restarted.
   */
  readonly #brokenLinkCount: number;
  readonly #term: number | undefined;
  /** The keys and mark of each WATCH command. Undefined once any WATCH had no mark. */
  #marked: MarkedKeys[] | undefined = [];
  #isBroken = false;
  /**
   * For each replica with watched keys, its `interruptionCount` when the first of them was watched.
   * If the count has changed since, the replica has lost the keys' version numbers.
   */
  readonly #interruptions = new Map<SlotExecutor, number>();
  /**
   * Where the versions of all watched keys are kept. `#here` holds them on this node, keyed by `nameOf`.
   * `#there` identifies them at a peer. At most one of the two is set.
   */
  #here: Map<string, Version> | undefined;
  #there: { readonly link: PeerLink; readonly id: number } | undefined;

  /**
   * @param since set when this node rebuilds a peer's watch to check a forwarded EXEC.
   * It holds the epoch and log positions at which the watch began.
   */
  constructor(routes: SlotTerms, target: WatchTarget, since?: WatchSince) {
    this.#routes = routes;
    this.#target = target;
    this.#epoch = since?.epoch ?? routes.epoch;
    this.#brokenLinkCount = routes.brokenLinkCount;
    this.#term = routes.termOf(target.table.id, target.slot);
    for (const { keys, mark } of since?.watched ?? []) this.#note(keys, mark);
  }

  /** Whether the watch is registered on a peer, which tracks changes to the keys as their leader. */
  get isThere(): boolean {
    return this.#there !== undefined;
  }

  get lastMark(): WatchMark | undefined {
    return this.#marked?.at(-1)?.mark;
  }

  /**
   * Watches keys on this node. A key that is already watched keeps its first version.
   * Returns false and changes nothing if a key's slot is not served here.
   * After `watchLoad`, call it again with the same array.
   */
  addHere(executors: Executors, keys: readonly DatabaseKey[]): boolean | "watchLoad" {
    const { table, slot } = this.#target;
    const home = executors.find(table.id, slot);
    if (this.#start?.keys !== keys || !this.#start.isValid) this.#forgetStart();
    if (home === undefined) return false;
    this.#start ??= new WatchStart(keys, home, ({ key }) =>
      executors.find(table.id, slotOf(key, 0, key.length, table)),
    );
    const progress = this.#start.advance();
    if (progress === true) this.#adopt(this.#start, home);
    else if (progress === false) this.#forgetStart();
    return this.#noteLoad(progress);
  }

  #adopt(start: WatchStart, home: SlotExecutor): void {
    this.#start = undefined;
    const versions = this.#isEmpty && !this.#isBroken ? new Map<string, Version>() : this.#versionsAt(home);
    if (versions === undefined) this.#forgetHere();
    this.#here = versions;
    this.#forgetThere();
    this.#note(start.keys, start.mark);
    for (const version of start.versions) {
      const { key, executor } = version;
      if (versions?.getOrInsert(nameOf(key), version) !== version) release(version);
      else this.#interruptions.getOrInsert(executor, executor.interruptionCount);
    }
  }

  #noteLoad(result: boolean | Promise<void>): boolean | "watchLoad" {
    if (typeof result === "boolean") return result;
    this.loaded = result;
    return "watchLoad";
  }

  /**
   * Checks on this node that no watched key has changed since its WATCH.
   * @param home the executor of the slot for which the watch was created.
   */
  isIntactHere(home: SlotExecutor): boolean | "watchLoad" {
    if (this.#isBroken) return false;
    const versions = this.#versionsAt(home);
    if (versions === undefined) return this.#noteLoad(this.#isIntactInLog(home));
    return versions.values().every(isCurrent);
  }

  /** Records the leader's reply to a forwarded WATCH: the id under which it registered the watch, and the log position (`mark`). */
  noteThere(link: PeerLink, keys: readonly DatabaseKey[], { watchId, mark }: WatchMade): void {
    this.#forgetThere();
    this.#forgetHere();
    if (watchId !== undefined) this.#there = { link, id: watchId };
    if (this.#isBroken || !this.#isEmpty) this.#forgetThere();
    this.#note(keys, mark);
  }

  /**
   * Returns the watch's fields for an EXEC that is forwarded over `link`, or undefined if the EXEC must reply nil. The first EXEC
   * carries the id under which the peer registered the watch. That id works only once, so a resent EXEC carries the watch's log
   * positions (`since`) instead.
   */
  takeFor(link: PeerLink): { readonly watchId?: number; readonly since?: WatchSince } | undefined {
    if (this.#there?.link === link) {
      const watchId = this.#there.id;
      this.#there = undefined;
      return { watchId };
    }
    this.#forgetThere();
    const since = this.#since();
    return since && { since };
  }

  /**
   * Stops tracking the keys, on this node or at the peer. An EXEC under this watch then replies nil.
   * Call this for every watch, or its key versions are never freed.
   */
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

  #isIntactInLog(executor: SlotExecutor): boolean | Promise<void> {
    const since = this.#since();
    // The log proves that the keys are unchanged only if it has lost no writes.
    // So require the leader's term to match the topology.
    // A different term means that the leader restarted while the managers were down, and the topology does not show that restart.
    const isAssigned = executor.log.leadTerm === this.#routes.termOf(this.#target.table.id, this.#target.slot);
    return since !== undefined && isAssigned && executor.areUnchanged(since.watched);
  }

  /**
   * Returns where the watch began: its epoch, and the log position of each WATCH.
   * A leader can check its log from there for changes to the keys.
   * Returns undefined if that check would be unreliable, for example because the slot may have lost writes since.
   */
  #since(): WatchSince | undefined {
    const { table, slot } = this.#target;
    const hasLinkBroken = this.#routes.brokenLinkCount > this.#brokenLinkCount;
    // A broken link together with a new term suggests that the leader restarted.
    // That is harmless in a consistent table, whose clients see only committed writes, which survive a restart.
    const mayHaveRestarted = hasLinkBroken && !table.isConsistent && this.#routes.termOf(table.id, slot) !== this.#term;
    const mayLackWrites = mayHaveRestarted || this.#routes.takeoverEpoch(table.id, slot) > this.#epoch;
    if (this.#isBroken || this.#marked === undefined || this.#isEmpty || mayLackWrites) return undefined;
    return { epoch: this.#epoch, watched: this.#marked };
  }

  #forgetStart(): void {
    for (const version of this.#start?.versions ?? []) release(version);
    this.#start = undefined;
  }

  #forgetHere(): void {
    this.#forgetStart();
    for (const version of this.#here?.values() ?? []) release(version);
    this.#here = undefined;
    this.#interruptions.clear();
  }

  #forgetThere(): void {
    this.#there?.link.send("unwatch", 0, { watchId: this.#there.id });
    this.#there = undefined;
  }
}

function isCurrent({ key, executor, number }: Version): boolean {
  return executor.isServing && executor.hasVersion(key, number);
}

function release({ key, executor, number }: Version): void {
  executor.releaseVersion(key, number);
}
