/**
 * Watched keys of one slot (WATCH … EXEC). Where this node leads the slot they are known by their version numbers.
 * Else the leader keeps them for this node, and they are lost with the link. A watch that is lost, or whose slot has
 * changed its leader, counts as touched: EXEC answers nil.
 */

import type { PeerLink } from "../peers/peer-link.ts";
import type { SlotExecutor } from "../shard/executor.ts";

/** Counted for each watched key beside its bytes. */
const KEY_BYTES = 64;

export class Watch {
  #isBroken = false;
  /** The version of each key, by its bytes as latin1. */
  #here: { readonly executor: SlotExecutor; readonly versions: Map<string, number> } | undefined;
  #there: { readonly link: PeerLink; readonly id: number } | undefined;

  /** Whether a peer keeps it. */
  get isThere(): boolean {
    return this.#there !== undefined;
  }

  /** A key that is watched already keeps its first version. */
  addHere(executor: SlotExecutor, keys: readonly Buffer[]): void {
    this.#here ??= { executor, versions: new Map() };
    if (this.#here.executor !== executor) this.end();
    const { versions } = this.#here;
    for (const key of keys) {
      const name = key.toString("latin1");
      if (!versions.has(name)) versions.set(name, executor.watchVersion(key));
    }
  }

  isIntactHere(executor: SlotExecutor): boolean {
    if (this.#isBroken || this.#here?.executor !== executor) return false;
    for (const [name, version] of this.#here.versions) {
      if (executor.watchVersion(Buffer.from(name, "latin1")) !== version) return false;
    }
    return true;
  }

  /** A peer has made the watch under this id; undefined where it could not. */
  noteThere(link: PeerLink, id: number | undefined): void {
    if (id !== undefined) this.#there = { link, id };
    if (id === undefined || this.#isBroken || this.#here !== undefined) this.end();
  }

  /** The id for an EXEC that is sent over `link` now and uses the watch up; undefined where it is not kept there. */
  takeId(link: PeerLink): number | undefined {
    const id = this.#there?.link === link ? this.#there.id : undefined;
    if (id !== undefined) this.#there = undefined;
    this.end();
    return id;
  }

  /** Lets go of what a peer keeps. From now on it counts as touched. */
  end(): void {
    this.#there?.link.send("unwatch", 0, { watchId: this.#there.id });
    this.#there = undefined;
    this.#isBroken = true;
  }
}

/** What watching the keys counts as against a limit of memory. */
export function watchedBytesOf(keys: readonly Buffer[]): number {
  return keys.reduce((sum, key) => sum + key.length + KEY_BYTES, 0);
}
