/**
 * Writes a restore's keys into a closed table, on several lanes at once.
 * Each write replaces its key, and is retried until the target confirms it.
 * A key that the target refuses is recorded as missing, and the restore continues.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { StoredRecord } from "../../node/commands/keys/stored-key.ts";
import { recordExpireAtMs } from "../../node/engine/format/record-format.ts";
import { interrupted } from "../../operator/redis/link.ts";
import type { Patience } from "../../operator/redis/patience.ts";
import { type Lane, type RoutedServer, repliesOf } from "../../operator/redis/routed-server.ts";
import { itemsOf } from "../../operator/redis/server.ts";
import { type Channel, confirmingChannel } from "../../operator/redis/writer/channel.ts";
import { KeyWriter, type WholeValue } from "../../operator/redis/writer/key-writer.ts";
import { OversizedPieces } from "../../operator/redis/writer/oversized-pieces.ts";
import { lostPieces } from "../../operator/redis/writer/piece-writer.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import { isWorkKey } from "../../operator/redis/writer/work-keys.ts";
import { hasJournalName, isJournal } from "./journal.ts";
import type { KeySink } from "./key-sink.ts";
import { addMissing, type Missing, missingKey, missingLibrary } from "./missing-keys.ts";
import type { LargeValue, Library } from "./stored-value.ts";
import { clockOf, TABLE_PLAN } from "./target-table.ts";

const LANES = 4;
/**
 * How many refusals it takes to give up a large value or a function library.
 * A retry can help, because a command may fail just because a failover lost an earlier part of the value.
 */
const MAX_REFUSALS = 3;
const NAME_IN_USE = "the restore's journal has this name; restore the key with --match once the table is open";

export interface WriteQueueDeps {
  readonly target: RoutedServer;
  readonly patience: Patience;
  /** Waits until this process holds the lease on the restore's journal, and so may write to the target. */
  readonly permit: () => Promise<void>;
}

interface Refusal {
  readonly value: WholeValue;
  readonly error: unknown;
}

/** One attempt at a write. Resolves with the keys and function libraries that the target has refused, if any. */
type Work = (channel: Channel) => Promise<Missing | undefined>;

export class WriteQueue implements KeySink {
  readonly #deps: WriteQueueDeps;
  /**
   * The parallel connections to the target, least recently used first.
   * `done` is the promise of a lane's last write. If that write fails, all later writes on the lane fail too.
   */
  readonly #lanes: { readonly lane: Lane; done: Promise<void> }[];
  readonly #oversized = new OversizedPieces();
  /** The writes that the target has refused since the last `endSlot`. */
  #slot: { missing?: Missing | undefined } = {};

  constructor(deps: WriteQueueDeps) {
    this.#deps = deps;
    this.#lanes = Array.from({ length: LANES }, () => ({ lane: deps.target.openLane(), done: Promise.resolve() }));
  }

  /**
   * Returns false for the temporary keys of another restore or import that was running when the table was archived.
   * These are its journal and its expiring work keys, which `--expiries drop` would make permanent.
   * The key with which an import marks an unfinished value has no expiry. It is restored, together with that value.
   */
  takes(database: number, record: StoredRecord): boolean {
    const isTemporary = recordExpireAtMs(record.value, 0) !== 0 && isWorkKey(record.key.toString("latin1"));
    return !isTemporary && !isJournal(database, record);
  }

  /** Starts writing the batch on the next lane, without waiting for the reply. `endSlot` waits for it. */
  async write(database: number, batch: readonly WholeValue[]): Promise<void> {
    const values = batch.filter((value) => this.#mayWrite(database, value.key, isLasting(value)));
    if (values.length === 0) return;
    await this.#begin(database, async (channel) => {
      const byNode = Map.groupBy(values, ({ key }) => this.#deps.target.leaderOf(key));
      const writer = this.#createWriter(channel, () => {});
      const refused = await Promise.all([...byNode.values()].map((ofNode) => writeToNode(writer, ofNode)));
      return refused
        .flat()
        .map(({ value, error }) => missingKey({ database, key: value.key, isLasting: isLasting(value) }, error))
        .reduce<Missing | undefined>(addMissing, undefined);
    });
  }

  async writeLarge(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void> {
    const { key } = value;
    const isLasting = (await value.readExpiry()) === undefined;
    if (!this.#mayWrite(database, key, isLasting)) return;
    const task = { key, isReplacing: true, mayBeWritten: false };
    await this.#writeAlone(database, {
      what: `the key ${quote(key)} of database ${database}`,
      write: (channel) => this.#createWriter(channel, onSent).writePieces(task, value),
      toMissing: (error) => missingKey({ database, key, isLasting }, error),
    });
  }

  writeLibrary({ key, name, code }: Library): Promise<void> {
    return this.#writeAlone(0, {
      what: `the function library ${JSON.stringify(name)}`,
      async write(channel) {
        const list = ["FUNCTION", "LIST", "LIBRARYNAME", name];
        const [, found] = repliesOf(await channel.send(key, [["FUNCTION", "LOAD", "REPLACE", code]], [list]));
        if (itemsOf(found).length === 0) throw lostPieces();
      },
      toMissing: (error) => missingLibrary(name, error),
    });
  }

  /** Waits for all writes since the last call, and returns those that the target has refused. */
  async endSlot(): Promise<Missing | undefined> {
    const slot = this.#slot;
    this.#slot = {};
    await this.#settle();
    return slot.missing;
  }

  #mayWrite(database: number, key: Buffer, isLasting: boolean): boolean {
    if (!hasJournalName(database, key)) return true;
    this.#slot.missing = addMissing(this.#slot.missing, missingKey({ database, key, isLasting }, NAME_IN_USE));
    return false;
  }

  async #settle(): Promise<void> {
    await Promise.all(this.#lanes.map(({ done }) => done));
  }

  async #writeAlone(
    database: number,
    job: {
      readonly what: string;
      readonly write: (channel: Channel) => Promise<unknown>;
      readonly toMissing: (error: unknown) => Missing;
    },
  ): Promise<void> {
    let refusalCount = 0;
    const work: Work = async (channel) => {
      try {
        await job.write(channel);
        return undefined;
      } catch (error) {
        if (codeOf(error) === "Changed") throw interrupted(`the target has lost a part of ${job.what}`);
        if (codeOf(error) !== "Refused") throw error;
        if (++refusalCount < MAX_REFUSALS) throw interrupted(messageOf(error));
        return job.toMissing(error);
      }
    };
    // The final count of keys would not show that a power cut has taken a library, or the last pieces of a value.
    await this.#begin(database, work, true);
    await this.#settle();
  }

  async #begin(database: number, work: Work, mustSync = false): Promise<void> {
    const { patience, permit } = this.#deps;
    const slot = this.#slot;
    const oldest = this.#lanes[0] as { readonly lane: Lane; done: Promise<void> };
    const { lane } = oldest;
    await oldest.done;
    oldest.done = patience
      .insist(() => lane.attempt(() => work(confirmingChannel(lane, database, { permit, mustSync }))))
      .then((missing) => {
        slot.missing = addMissing(slot.missing, missing);
      });
    oldest.done.catch(() => {});
    this.#lanes.push(...this.#lanes.splice(0, 1));
  }

  #createWriter(channel: Channel, onSent: (sizeBytes: number) => void): KeyWriter {
    const deps = { clock: clockOf(this.#deps.target), onSent, oversized: this.#oversized };
    return new KeyWriter(channel, { ...TABLE_PLAN, isClosed: true }, deps);
  }
}

/** Writes a batch of values to one node, and returns those that it refuses. */
async function writeToNode(writer: KeyWriter, values: readonly WholeValue[]): Promise<Refusal[]> {
  const outcomes = await writer.writeBatch(values, true).catch((error: unknown) => {
    if (codeOf(error) !== "Refused") throw error;
    return values.map(() => error);
  });
  const refused = values.flatMap((value, index) => {
    const error = outcomes[index];
    return error instanceof OperatingError ? [{ value, error }] : [];
  });
  // A refused MSET fails all its strings, so retry each of them alone.
  const alone: Refusal[] = [];
  for (const group of Map.groupBy(refused, ({ error }) => error).values()) {
    if (group.length === 1) alone.push(...group);
    else for (const { value } of group) alone.push(...(await writeToNode(writer, [value])));
  }
  return alone;
}

function isLasting({ expiry, endMs }: WholeValue): boolean {
  return expiry === undefined && !endMs;
}
