/**
 * Runs a restore's writes on several lanes at once, and repeats each until the target has confirmed it. Every write
 * replaces its key. A key that the target refuses ends the restore.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { interrupted } from "../../operator/redis/link.ts";
import type { Patience } from "../../operator/redis/patience.ts";
import { type Lane, type RoutedServer, repliesOf } from "../../operator/redis/routed-server.ts";
import { itemsOf } from "../../operator/redis/server.ts";
import { type Channel, confirmingChannel } from "../writer/channel.ts";
import { KeyWriter, type WholeValue } from "../writer/key-writer.ts";
import { lostPieces } from "../writer/piece-writer.ts";
import { quote } from "../writer/progress.ts";
import type { TargetPlan } from "../writer/values.ts";
import type { LargeValue, Library } from "./stored-value.ts";

const LANES = 4;
/** A piece can be refused because a failover has lost an earlier one. */
const MAX_REFUSALS = 3;
/** A restore does not probe its target. It needs the commands of a table, and keeps clients out. */
const PLAN: TargetPlan = {
  target: { product: "Pika cluster", version: "", isSharded: false, info: new Map() },
  canRestore: true,
  canRename: true,
  isClosed: true,
};

export interface WriteQueueDeps {
  readonly target: RoutedServer;
  readonly patience: Patience;
  /** Resolves while this process may write to the target. */
  readonly permit: () => Promise<void>;
}

export class WriteQueue {
  readonly #deps: WriteQueueDeps;
  /** The lane that has been busy longest comes first. A failure stays in `done`. */
  readonly #lanes: { readonly lane: Lane; done: Promise<void> }[];

  constructor(deps: WriteQueueDeps) {
    this.#deps = deps;
    this.#lanes = Array.from({ length: LANES }, () => ({ lane: deps.target.openLane(), done: Promise.resolve() }));
  }

  /** Resolves once the batch is in flight. One call at a time. */
  async write(database: number, batch: readonly WholeValue[]): Promise<void> {
    if (batch.length === 0) return;
    await this.#begin(database, async (channel) => {
      const writer = this.#createWriter(channel, () => {});
      const writeToNode = async (values: readonly WholeValue[]) => {
        const outcomes = await writer.writeBatch(values, true).catch((error: unknown) => {
          if (codeOf(error) !== "Refused") throw error;
          return [error];
        });
        const index = outcomes.findIndex((outcome) => outcome instanceof OperatingError);
        if (index >= 0) throw refusal(describeKey(database, values[index] as WholeValue), outcomes[index]);
      };
      await Promise.all(
        [...Map.groupBy(batch, ({ key }) => this.#deps.target.leaderOf(key)).values()].map(writeToNode),
      );
    });
  }

  /** Resolves once the target has the value. @param onSent is called with the size of each batch of pieces. */
  writeLarge(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void> {
    const task = { key: value.key, isReplacing: true, mayBeWritten: false };
    const work = (channel: Channel) => this.#createWriter(channel, onSent).writePieces(task, value);
    return this.#writeAlone(database, describeKey(database, value), work);
  }

  writeLibrary({ key, name, code }: Library): Promise<void> {
    return this.#writeAlone(0, `the function library ${JSON.stringify(name)}`, async (channel) => {
      const list = ["FUNCTION", "LIST", "LIBRARYNAME", name];
      const [, found] = repliesOf(await channel.send(key, [["FUNCTION", "LOAD", "REPLACE", code]], [list]));
      if (itemsOf(found).length === 0) throw lostPieces();
    });
  }

  /** Resolves once the target has all values that were given so far. */
  async settled(): Promise<void> {
    await Promise.all(this.#lanes.map(({ done }) => done));
  }

  async #writeAlone(database: number, what: string, work: (channel: Channel) => Promise<unknown>): Promise<void> {
    let refusalCount = 0;
    await this.#begin(database, async (channel) => {
      await work(channel).catch((error: unknown) => {
        if (codeOf(error) === "Changed") throw interrupted(`the target has lost a part of ${what}`);
        if (codeOf(error) !== "Refused") throw error;
        throw ++refusalCount < MAX_REFUSALS ? interrupted(messageOf(error)) : refusal(what, error);
      });
    });
    await this.settled();
  }

  async #begin(database: number, work: (channel: Channel) => Promise<void>): Promise<void> {
    const { patience, permit } = this.#deps;
    const oldest = this.#lanes[0] as { readonly lane: Lane; done: Promise<void> };
    const { lane } = oldest;
    await oldest.done;
    oldest.done = patience.insist(() => lane.attempt(() => work(confirmingChannel(lane, database, permit))));
    oldest.done.catch(() => {});
    this.#lanes.push(...this.#lanes.splice(0, 1));
  }

  #createWriter(channel: Channel, onSent: (sizeBytes: number) => void): KeyWriter {
    const { target } = this.#deps;
    const clock = { wallMs: () => target.nowMs(), monotonicMs: () => target.clock.monotonicMs() };
    return new KeyWriter(channel, PLAN, { clock, onSent });
  }
}

function describeKey(database: number, { key }: { readonly key: Buffer }): string {
  return `the key ${quote(key)} of database ${database}`;
}

function refusal(what: string, cause: unknown): OperatingError {
  return new OperatingError("KeyRefused", `cannot restore ${what}: ${messageOf(cause)}`, { cause });
}
