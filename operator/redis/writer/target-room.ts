/**
 * Reads a target's size limit from INFO (a table's `quota.maxBytes`, or Redis's `maxmemory`), so that evictions during a copy do
 * not go unnoticed.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Address } from "../address.ts";
import { errorReplyOf, Server, unlessRefused } from "../server.ts";
import { findMasters, identify, type ServerFacts } from "../survey.ts";
import { compareLogs, type LogReading, readLogs } from "../table-logs.ts";
import { formatKeys } from "./progress.ts";

/** A target with an eviction policy counts as about to evict once it uses this fraction of its size limit. */
const NEAR_SHARE = 0.9;
/** How long to wait before reading `evicted_keys`. The nodes of a Pika cluster exchange their eviction counts within this time. */
const REPORT_MS = 300;

export interface TargetRoom {
  readonly maxBytes: number;
  readonly usedBytes: number;
  readonly policy: string;
}

/** One master's size limit and eviction figures, as far as INFO shows them to the logged-in user. */
interface MasterView {
  readonly room: TargetRoom | undefined;
  /** `evicted_keys` from INFO; undefined if the server hides it. */
  readonly evictedKeys: number | undefined;
  /**
   * Whether the server might evict keys. It is true unless INFO rules that out, for example with the policy `noeviction`.
   * A missing size limit is no proof, because a managed service may hide its limit.
   */
  readonly mayEvict: boolean;
}

/** The eviction state of each master of the target, keyed by `Master.identity`. */
type Views = Map<string, MasterView>;

function fieldOf(info: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*?)\\r?$`, "m").exec(info)?.[1];
}

/** Parses the size limit, the usage and the eviction policy from the text of INFO memory. Returns undefined if there is no limit. */
export function parseRoom(info: string): TargetRoom | undefined {
  const maxBytes = Number(fieldOf(info, "maxmemory") ?? 0);
  if (!(maxBytes > 0)) return undefined;
  const usedBytes = Number(fieldOf(info, "used_memory") ?? 0);
  return { maxBytes, usedBytes, policy: fieldOf(info, "maxmemory_policy") ?? "noeviction" };
}

export function describeFull({ usedBytes, maxBytes }: TargetRoom): string {
  return `the target is full: it uses ${formatBytes(usedBytes)} of ${formatBytes(maxBytes)}; raise its quota.maxBytes`;
}

/** Returns a warning if the target has an eviction policy and is nearly full, and otherwise undefined. */
export function describeEvictionRisk(room: TargetRoom | undefined): string | undefined {
  if (room === undefined || room.policy === "noeviction" || room.usedBytes < NEAR_SHARE * room.maxBytes)
    return undefined;
  const use = `${formatBytes(room.usedBytes)} of ${formatBytes(room.maxBytes)}`;
  return `the target uses ${use}, and evicts keys (${room.policy}) when it is full`;
}

/**
 * Detects whether an import's target evicts keys or is full. Each master of a Redis Cluster is checked against its own limit.
 * This class has its own connections, so that it still works after a failed import has disconnected.
 */
export class RoomWatch {
  /** True if `findLosses` may have missed evictions, because the target has hidden or reset its eviction counter. */
  isBlind = false;
  /** The watch's connection. It never writes. */
  readonly server: Server;
  readonly #clock: Clock;
  #facts: ServerFacts | undefined;
  #before: Views = new Map();
  /**
   * The target table's counters from PIKA LOGS, as read by `begin`.
   * They are the fallback for counting evictions if INFO hides `evicted_keys`.
   */
  #logs: LogReading | undefined;

  constructor(address: Address, clock: Clock) {
    this.server = new Server(address, clock);
    this.#clock = clock;
  }

  /**
   * Records how many keys the target has evicted so far, so that `findLosses` counts only later evictions.
   * If the import is resumed and the target is nearly full, the earlier evictions count too.
   * They may have removed keys that the previous run copied.
   */
  async begin(isResumed: boolean): Promise<void> {
    this.#facts = await unlessRefused(identify(this.server));
    this.#before = await this.#read();
    if ([...this.#before.values()].some(hidesEvictions)) this.#logs = await this.#readLogs();
    for (const [id, view] of this.#before) {
      if (isResumed && describeEvictionRisk(view.room)) this.#before.set(id, { ...view, evictedKeys: 0 });
    }
  }

  /** Returns a message if the target has evicted keys since `begin`, or is about to evict. */
  async findLosses(): Promise<readonly string[]> {
    if ([...this.#before.values()].some(({ mayEvict }) => mayEvict)) await delay(this.#clock, REPORT_MS);
    const logged = this.#logs && compareLogs(this.#logs, await this.#readLogs());
    const losing: MasterView[] = [];
    let count = 0;
    for (const [id, view] of await this.#read()) {
      const { room, mayEvict, evictedKeys = 0 } = view;
      const newCount = evictedKeys - (this.#before.get(id)?.evictedKeys ?? 0);
      this.isBlind ||= !logged?.isComplete && (hidesEvictions(view) || newCount < 0);
      const isOver = room !== undefined && room.policy !== "noeviction" && room.usedBytes > room.maxBytes;
      if (newCount > 0 || isOver || (mayEvict && logged?.evictionCount)) losing.push(view);
      count += Math.max(0, newCount);
    }
    if (losing.length === 0) return [];
    const room = losing[0]?.room;
    const limit = room === undefined ? "its limit" : `its limit of ${formatBytes(room.maxBytes)} (${room.policy})`;
    return [
      `the target has evicted ${count > 0 ? formatKeys(count) : "keys"} to stay within ${limit}; raise its quota.maxBytes`,
    ];
  }

  /** If the import gave up because the target is full, returns a "target is full" error. Otherwise returns `error` unchanged. */
  async explain(error: unknown): Promise<unknown> {
    if (codeOf(error) !== "GaveUp" || !errorReplyOf((error as Error).cause).startsWith("OOM")) return error;
    const views = await this.#read().catch((): Views => new Map());
    const room = [...views.values()].find((view) => view.room && view.room.usedBytes > view.room.maxBytes)?.room;
    if (room === undefined) return error;
    return new OperatingError("GaveUp", `${describeFull(room)}, and run this command again`, { cause: error });
  }

  close(reason: unknown): void {
    this.server.close(reason);
  }

  #readLogs(): Promise<LogReading | undefined> {
    return readLogs(this.server, this.#facts);
  }

  async #read(): Promise<Views> {
    const server = this.server;
    const masters = this.#facts?.isSharded ? await findMasters(server, this.#facts) : undefined;
    const neverEvicts = this.#facts?.product === "Kvrocks" || this.#facts?.product === "Pika";
    const views: Views = new Map();
    for (const { node, identity } of masters ?? [{ node: server.entry, identity: "" }]) {
      const read = async (section: string) => String(await unlessRefused(server.callAt(node, ["INFO", section])));
      const [memory, stats] = await Promise.all([read("memory"), read("stats")]);
      const evicted = fieldOf(stats, "evicted_keys");
      views.set(identity, {
        room: parseRoom(memory),
        evictedKeys: evicted === undefined ? undefined : Number(evicted),
        mayEvict: !neverEvicts && fieldOf(memory, "maxmemory_policy") !== "noeviction",
      });
    }
    return views;
  }
}

function hidesEvictions({ mayEvict, evictedKeys }: MasterView): boolean {
  return mayEvict && evictedKeys === undefined;
}
