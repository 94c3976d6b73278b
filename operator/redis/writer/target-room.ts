/** The size limit of a target, from its INFO: a table's `quota.maxBytes`, or Redis's `maxmemory`. A copy must not lose keys to it unnoticed. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Address } from "../address.ts";
import { errorReplyOf, Server, unlessRefused } from "../server.ts";
import { findMasters, identify, type ServerFacts } from "../survey.ts";
import { formatKeys } from "./progress.ts";

/** From this share of its limit on, a cache is about to evict. */
const NEAR_SHARE = 0.9;
/** The nodes of a cluster inform each other of their evictions within this time. */
const REPORT_MS = 300;

export interface TargetRoom {
  readonly maxBytes: number;
  readonly usedBytes: number;
  readonly policy: string;
  readonly evictedKeys: number;
}

/** The masters that have a limit, by their identity. */
type Rooms = Map<string, TargetRoom>;

/** @param info the text of INFO with the section `memory`. Undefined where it shows no limit. */
export function parseRoom(info: string): TargetRoom | undefined {
  const field = (name: string) => new RegExp(`^${name}:(.*?)\\r?$`, "m").exec(info)?.[1];
  const maxBytes = Number(field("maxmemory") ?? 0);
  if (!(maxBytes > 0)) return undefined;
  const [usedBytes, evictedKeys] = [Number(field("used_memory") ?? 0), Number(field("evicted_keys") ?? 0)];
  return { maxBytes, usedBytes, evictedKeys, policy: field("maxmemory_policy") ?? "noeviction" };
}

export function describeFull({ usedBytes, maxBytes }: TargetRoom): string {
  return `the target is full: it uses ${formatBytes(usedBytes)} of ${formatBytes(maxBytes)}; raise its quota.maxBytes`;
}

/** A warning for a target that evicts and is nearly full. */
export function describeEvictionRisk(room: TargetRoom | undefined): string | undefined {
  if (room === undefined || room.policy === "noeviction" || room.usedBytes < NEAR_SHARE * room.maxBytes)
    return undefined;
  const use = `${formatBytes(room.usedBytes)} of ${formatBytes(room.maxBytes)}`;
  return `the target uses ${use}, and evicts keys (${room.policy}) when it is full`;
}

/**
 * Watches the target of one import. It has connections of its own, since those of a failed import are closed.
 * Each master of a Redis Cluster has its own limit.
 */
export class RoomWatch {
  readonly #server: Server;
  readonly #clock: Clock;
  #facts: ServerFacts | undefined;
  #before: Rooms = new Map();

  constructor(address: Address, clock: Clock) {
    this.#server = new Server(address, clock);
    this.#clock = clock;
  }

  /** @param isResumed an earlier run has copied keys, so earlier evictions count. */
  async begin(isResumed: boolean): Promise<void> {
    this.#facts = await unlessRefused(identify(this.#server));
    this.#before = await this.#read();
    for (const [id, room] of this.#before) {
      if (isResumed && describeEvictionRisk(room)) this.#before.set(id, { ...room, evictedKeys: 0 });
    }
  }

  /** What the target has evicted since `begin`, or is about to. */
  async findLosses(): Promise<readonly string[]> {
    if ([...this.#before.values()].some(({ policy }) => policy !== "noeviction")) await delay(this.#clock, REPORT_MS);
    const losing = [...(await this.#read())]
      .map(([id, room]) => ({
        ...room,
        evictedKeys: Math.max(0, room.evictedKeys - (this.#before.get(id)?.evictedKeys ?? 0)),
      }))
      .filter(
        ({ evictedKeys, usedBytes, maxBytes, policy }) =>
          evictedKeys > 0 || (usedBytes > maxBytes && policy !== "noeviction"),
      );
    const [room] = losing;
    if (room === undefined) return [];
    const count = losing.reduce((sum, { evictedKeys }) => sum + evictedKeys, 0);
    const limit = `its limit of ${formatBytes(room.maxBytes)} (${room.policy})`;
    return [
      `the target has evicted ${count > 0 ? formatKeys(count) : "keys"} to stay within ${limit}; raise its quota.maxBytes`,
    ];
  }

  /** The error, with its cause in plain words if the import gave up on a full target. */
  async explain(error: unknown): Promise<unknown> {
    if (codeOf(error) !== "GaveUp" || !errorReplyOf((error as Error).cause).startsWith("OOM")) return error;
    const rooms = await this.#read().catch((): Rooms => new Map());
    const room = [...rooms.values()].find(({ usedBytes, maxBytes }) => usedBytes > maxBytes);
    if (room === undefined) return error;
    return new OperatingError("GaveUp", `${describeFull(room)}, and run this command again`, { cause: error });
  }

  close(reason: unknown): void {
    this.#server.close(reason);
  }

  async #read(): Promise<Rooms> {
    const server = this.#server;
    const masters = this.#facts?.isSharded ? await findMasters(server, this.#facts) : undefined;
    const rooms: Rooms = new Map();
    for (const { node, identity } of masters ?? [{ node: server.entry, identity: "" }]) {
      const read = async (section: string) => String(await unlessRefused(server.callAt(node, ["INFO", section])));
      const memory = await read("memory");
      const room = parseRoom(memory) && parseRoom(`${memory}\n${await read("stats")}`);
      if (room !== undefined) rooms.set(identity, room);
    }
    return rooms;
  }
}
