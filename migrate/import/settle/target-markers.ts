/**
 * Marker keys reveal whether the target has lost writes. The import writes one to each database, and in a Redis Cluster to each
 * master. On every check, TargetWatch sets them to a growing number, the *round*.
 * If a marker is missing, the database was flushed. If it holds an older number, the server has lost the writes since that round.
 */

import { redisSlotOf } from "../../../node/meta/slot.ts";
import { itemsOf, type Server, unlessRefused } from "../../../operator/redis/server.ts";
import type { ServerFacts } from "../../../operator/redis/survey.ts";
import { parseReplicas } from "../../../operator/redis/table-ranges.ts";
import { workKeyOf } from "../../../operator/redis/writer/work-keys.ts";

export interface Marker {
  readonly server: Server;
  readonly key: Buffer;
}

export interface MarkerListener {
  onMissing(): void;
  /** Called when a marker key has gone back to the older value `round`. Writes from that round onwards may have been lost. */
  onRollback(round: number): void;
}

interface WrittenMarker extends Marker {
  /** The last value that the target has acknowledged. Undefined until the marker is created. */
  round: number | undefined;
}

interface MarkerOptions {
  /** One connection for each database. The caller may append more between calls. */
  readonly servers: readonly Server[];
  readonly facts: ServerFacts;
  /** Distinguishes this import's markers from those of another import into the same target. */
  readonly salt: string;
}

/** The size limit of a CLUSTER SLOTS reply. It suffices even if each slot has its own row. */
export const SLOTS_BYTES = 64 * 1024 * 1024;

/** The TTL of a marker. A stopped import can be resumed for this long. */
const MARKER_SECONDS = 30 * 24 * 60 * 60;
/**
 * Each marker key is placed in the hash slot of a short string, its seed.
 * This seed is always used, so every database has this marker.
 */
const FIRST_SEED = "0";

/**
 * Returns whether the database still has this import's marker key, which a flush would have removed.
 * `salt` identifies the import.
 */
export async function hasMarker(server: Server, salt: string): Promise<boolean> {
  return Buffer.isBuffer(await unlessRefused(server.call(["GET", nameMarker(server, FIRST_SEED, salt)])));
}

function nameMarker(server: Server, seed: string, salt: string): Buffer {
  return workKeyOf(Buffer.from(seed), undefined, `${salt} ${server.address.database ?? 0}`).name;
}

export class TargetMarkers {
  readonly #options: MarkerOptions;
  readonly #listener: MarkerListener;
  /**
   * The marker keys, one for each database, by seed. A seed is a string that determines the markers' hash slot.
   * No two seeds have the same slot.
   */
  readonly #bySeed = new Map<string, WrittenMarker[]>();
  /** The `round` of the last call of `advance` that wrote all marker keys successfully. */
  #lastRound: number | undefined;

  constructor(options: MarkerOptions, listener: MarkerListener) {
    this.#options = options;
    this.#listener = listener;
  }

  /** Checks each marker key for signs of lost writes, and then stores `round` in it. Returns at least one marker for each master. */
  async advance(round: number): Promise<readonly Marker[]> {
    const { servers, facts, salt } = this.#options;
    for (const seed of facts.isSharded ? await this.#findMissingSeeds() : [FIRST_SEED])
      this.#bySeed.getOrInsert(seed, []);
    for (const [seed, markers] of this.#bySeed) {
      for (const server of servers.slice(markers.length)) {
        markers.push({ server, key: nameMarker(server, seed, salt), round: undefined });
      }
    }
    const groups = [...this.#bySeed.values()];
    await settleAll(groups.flat().map((marker) => this.#advanceOne(marker, round)));
    this.#lastRound = round;
    return groups.map(([first]) => first as Marker);
  }

  async remove(): Promise<void> {
    await settleAll([...this.#bySeed.values()].flat().map(({ server, key }) => server.call(["DEL", key])));
  }

  /**
   * Checks one marker key, and sets it to `round`. An outdated value reveals a rollback, and a missing key reveals a flush.
   * Both are reported before the key is overwritten or recreated, by using GET and then SET XX.
   * A single command would destroy that evidence if its reply were lost.
   */
  async #advanceOne(marker: WrittenMarker, round: number): Promise<void> {
    const { server, key } = marker;
    const write = ["SET", key, round, "EX", MARKER_SECONDS];
    if (marker.round === undefined) {
      // This marker is new. If its database or master was added during the import,
      // a loss of the writes so far would have gone unnoticed.
      // So report them as possibly lost, and they are copied again.
      if (this.#lastRound !== undefined) this.#listener.onRollback(this.#lastRound);
      await server.call(write);
    } else {
      const found = await server.call(["GET", key]);
      if (found !== null && Number(found) < marker.round) this.#listener.onRollback(Number(found));
      if ((await server.call([...write, "XX"])) === null) {
        this.#listener.onMissing();
        await server.call(write);
      }
    }
    marker.round = round;
  }

  /**
   * Finds the masters that have no marker key yet. For each, returns a string that hashes to one of its slots.
   * A marker that is named from this "seed" is stored on that master.
   */
  async #findMissingSeeds(): Promise<string[]> {
    const [server] = this.#options.servers as [Server];
    const rows = itemsOf(await server.call(["CLUSTER", "SLOTS"], SLOTS_BYTES)).map(itemsOf);
    const { leaders } = parseReplicas(rows);
    const lacking = new Set(leaders);
    const cover = (seed: string) => {
      const slot = redisSlotOf(Buffer.from(seed), 0, seed.length);
      return lacking.delete(leaders[rows.findIndex(([first, last]) => Number(first) <= slot && slot <= Number(last))]);
    };
    for (const seed of this.#bySeed.keys()) cover(seed);
    const seeds: string[] = [];
    for (let number = 0; lacking.size > 0; number++) if (cover(String(number))) seeds.push(String(number));
    return seeds;
  }
}

/** Like `Promise.all`, but waits for all promises to settle before it rejects. The caller can then retry safely. */
export async function settleAll<Result>(work: readonly Promise<Result>[]): Promise<Result[]> {
  await Promise.allSettled(work);
  return await Promise.all(work);
}
