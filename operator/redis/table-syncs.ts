/**
 * Makes the acknowledged writes of all clients of a table durable, so that a restore or an import can report success.
 * Afterwards neither a power cut of every machine nor an automatic failover loses them:
 * - A synchronous or consistent table guarantees that by its mode.
 * - In an asynchronous table, the leaders and their followers must sync. A follower that has not even received the writes after
 *   SYNC_WAIT_MS is left out. With the default detection time, it is then beyond the loss window until it has caught up.
 *   WAITAOF reports only its worst slot. So while some slots lack a follower, the others get all of SYNC_WAIT_MS.
 *
 * A sync does not show whether the table has lost writes before it. The caller must check that afterwards.
 */

import type { Ask } from "./approximate-counts.ts";
import { interrupted } from "./link.ts";
import { askCluster, itemsOf, unlessRefused } from "./server.ts";
import { parseInfoFields } from "./survey.ts";

/** The timeout of WAITAOF. It is longer than the widest loss window with the default detection time (docs/operations/failover.md). */
export const SYNC_WAIT_MS = 10_000;
/** How long a follower that is up may take to confirm the end of its leader's log. */
const FOLLOWER_WAIT_MS = 1000;
/** More followers than a slot can have. */
const ALL_FOLLOWERS = 1000;
const LEFT_OUT = "warning: a follower of the target lacks the last writes: is one of its nodes down?";

interface TableState {
  readonly epoch: string;
  /** Whether the table's mode makes every acknowledged write durable. */
  readonly isDurable: boolean;
  /** The lowest number of followers that a slot has. Undefined if the user may not run CLUSTER INFO. */
  readonly followerCount: number | undefined;
  /** The highest number. It exceeds the lowest while a node is being replaced, for example. */
  readonly mostFollowerCount: number | undefined;
}

export class TableSyncs {
  readonly #ask: Ask;
  readonly #warn: (line: string) => void;
  /** Set once a follower was left out, so that later syncs wait for it only if it has returned. */
  #hasLeftOut = false;

  /** @param ask sends a command on a connection that has never written. Only then does WAITAOF cover the whole table. */
  constructor(ask: Ask, warn: (line: string) => void) {
    this.#ask = ask;
    this.#warn = warn;
  }

  /** Returns a text that changes whenever a failover or a restart may have lost acknowledged writes. */
  async readHistory(): Promise<string> {
    const { isDurable, epoch } = await this.#readState();
    return isDurable ? "" : epoch;
  }

  /** Whether `readHistory` cannot show a failover, because the user may not run CLUSTER INFO. */
  async isHistoryHidden(): Promise<boolean> {
    return (await this.#readState()).followerCount === undefined;
  }

  /** Whether `sync` would return false. */
  async isRefused(): Promise<boolean> {
    return (await unlessRefused(this.#ask(["WAITAOF", 0, 0, 1]))) === undefined && !(await this.#readState()).isDurable;
  }

  /**
   * Waits until the writes so far are durable. Returns false if that is unknown, because the user may not run WAITAOF.
   * @throws OperatingError `Interrupted` if a leader is down, or a sync takes too long.
   */
  async sync(): Promise<boolean> {
    const { isDurable, mostFollowerCount } = await this.#readState();
    const wanted = isDurable ? 0 : await this.#countWanted(mostFollowerCount);
    const reply = await unlessRefused(this.#ask(["WAITAOF", 1, wanted, SYNC_WAIT_MS]));
    if (reply === undefined) return isDurable;
    const [leaderCount, syncedCount = 0] = itemsOf(reply).map(Number);
    if (leaderCount !== 1) throw interrupted("a leader of the target has not synced the last writes to its disk");
    if (syncedCount >= wanted) return true;
    if ((await this.#countUp(syncedCount + 1)) > syncedCount)
      throw interrupted("a follower of the target has not synced the last writes to its disk");
    // The worst slot may have fewer followers than others, or a move may have removed the missing one meanwhile.
    if (syncedCount >= ((await this.#readState()).followerCount ?? wanted)) return true;
    if (!this.#hasLeftOut) this.#warn(LEFT_OUT);
    this.#hasLeftOut = true;
    return true;
  }

  async #countWanted(knownCount: number | undefined): Promise<number> {
    if (knownCount === undefined) return await this.#countUp(ALL_FOLLOWERS);
    return this.#hasLeftOut ? Math.min(knownCount, await this.#countUp(knownCount)) : knownCount;
  }

  /** Waits briefly for `wanted` followers to have their leaders' logs, and returns how many do. */
  async #countUp(wanted: number): Promise<number> {
    return Number((await unlessRefused(this.#ask(["WAIT", wanted, FOLLOWER_WAIT_MS]))) ?? 0);
  }

  async #readState(): Promise<TableState> {
    const text = await unlessRefused(askCluster((command) => this.#ask([command, "INFO"])));
    const info = parseInfoFields(String(text ?? ""));
    const followerCount = info.has("pika_followers") ? Number(info.get("pika_followers")) : undefined;
    return {
      epoch: info.get("cluster_current_epoch") ?? "",
      isDurable: info.get("pika_durable_writes") === "1",
      followerCount,
      mostFollowerCount:
        followerCount === undefined ? undefined : Math.max(followerCount, Number(info.get("pika_most_followers") ?? 0)),
    };
  }
}
