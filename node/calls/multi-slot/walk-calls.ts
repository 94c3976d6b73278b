/**
 * Runs the sub-calls of a walk, which is a command such as KEYS that reads many keys in steps. The steps queue in the backlog
 * with other heavy work. A walk can take minutes, so it is stopped if its client is killed, or if the link that it came over
 * breaks. Its sub-calls at peers are then cancelled too.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { encodeBulk, type KeyList } from "../../commands/keys/key-list.ts";
import { bytesOf } from "../../commands/keys/key-search.ts";
import { commandNamed } from "../../commands/registry.ts";
import type { TableId } from "../../meta/ids.ts";
import { slotOf } from "../../meta/slot.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isErrorReply, isNilReply } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { errorReply } from "../replies/refusals.ts";
import { type CallTarget, commandCall, type RunningTask, type SlotCall, type TaskCall } from "../slot-call.ts";
import { Parts } from "./parts.ts";

/** The internal result of a walk that was stopped, because its client has gone or its node is shutting down. No client sees it. */
export const STOPPED = errorReply("TRYAGAIN the scan was stopped");
/** The number of values that are read before other work may run. */
const STEP_VALUES = 128;
/** How many steps of a generator one backlog job runs. They take about a millisecond. */
const STEP_PAUSES = 16;
const GET = commandNamed("get");
const WRONG_TYPE = errorReply(ERRORS.wrongType);

export class WalkCalls {
  isStopped = false;
  readonly #world: CallWorld;
  readonly #table: TableId;
  readonly #stops = new Set<() => void>();

  constructor(world: CallWorld, table: TableId) {
    this.#table = table;
    this.#world = world;
  }

  /** Starts `makeReply` as a task whose `finishNow` stops the walk. */
  run(makeReply: () => Promise<Buffer>): RunningTask {
    const stop = () => {
      this.isStopped = true;
      for (const stopOne of this.#stops) stopOne();
    };
    return { reply: makeReply().finally(stop), finishNow: stop };
  }

  /** Starts another task, and returns its reply. Stopping this walk also stops that task. */
  async follow(begin: () => RunningTask): Promise<Buffer> {
    if (this.isStopped) return STOPPED;
    const task = begin();
    const stop = () => task.finishNow?.();
    this.#stops.add(stop);
    return await task.reply.finally(() => this.#stops.delete(stop));
  }

  /** Waits until `event` resolves or the walk is stopped, whichever comes first. */
  async waitFor(event: Promise<void>): Promise<void> {
    if (this.isStopped) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#stops.add(resolve);
    await Promise.race([event, promise]).finally(() => this.#stops.delete(resolve));
  }

  /** Runs the calls, and returns their replies. A call that is cancelled or handed back gets the reply `STOPPED`. */
  async ask(calls: readonly SlotCall[], parts = new Parts(this.#world)): Promise<readonly Buffer[]> {
    if (this.isStopped) return [STOPPED];
    const stop = () => parts.cancel();
    this.#stops.add(stop);
    const replies = await parts.ask(calls).finally(() => this.#stops.delete(stop));
    return replies.map((reply) => (reply.length > 0 ? reply : STOPPED));
  }

  /** Runs a task on the node that leads `slots`. Returns `STOPPED` if that node refuses it, or is a peer that loses the slots. */
  async askLeader(call: TaskCall, slots: readonly number[]): Promise<Buffer> {
    const { routes } = this.#world;
    const { table, node } = call;
    const parts = new Parts(this.#world);
    let isAnswered = false;
    // Poll the routes, and cancel the request once `node` leads none of its slots. A request to a dead node is normally released
    // by the next topology epoch. But a consistent table elects a new leader without changing the epoch.
    const giveUpIfDeposed = () => {
      if (isAnswered) return;
      if (slots.some((slot) => routes.table?.peerOf(table.id, slot) === node)) routes.scheduleRetry(giveUpIfDeposed);
      else parts.cancel();
    };
    if (table.isConsistent && node !== routes.self) routes.scheduleRetry(giveUpIfDeposed);
    const [reply = STOPPED] = await this.ask([call], parts).finally(() => {
      isAnswered = true;
    });
    return reply;
  }

  askInTurn(calls: readonly SlotCall[], parts?: Parts): Promise<readonly Buffer[]> {
    return this.inTurn(() => this.ask(calls, parts));
  }

  /** Does `work` as a job of the backlog. */
  inTurn<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    return new Promise((resolve) => this.#world.backlog.add(() => resolve(Promise.try(work)), this.#table));
  }

  /**
   * Runs the generator that builds a reply. Its first steps run at once, which is enough for a small reply.
   * The rest run as backlog jobs. Returns `STOPPED` if the walk is stopped first.
   */
  async finish(steps: Steps<Buffer>): Promise<Buffer> {
    const step = () => {
      let next = steps.next();
      for (let count = 1; !next.done && count < STEP_PAUSES; count++) next = steps.next();
      return next.value ?? undefined;
    };
    let reply = step();
    while (reply === undefined && !this.isStopped) reply = await this.inTurn(step);
    return reply ?? STOPPED;
  }

  /** Reads the keys' values, and returns the reply `[next, [key, value, …]]`. A key that no longer holds a string is left out. */
  async readValues(asked: Omit<CallTarget, "slot"> & { argv: Argv }, keys: KeyList, next: string): Promise<Buffer> {
    const { table, protocol, argv } = asked;
    // Use one `Parts` for all GETs. It adds up the sizes of their replies, so the limit on a reply's size applies to the total.
    const parts = new Parts(this.#world);
    const pieces: Buffer[] = [];
    let count = 0;
    for (const step of inSteps(keys)) {
      const calls = step.map(bytesOf).map((key) => {
        const slot = slotOf(key, 0, key.length, table);
        return commandCall({ table, slot, protocol }, GET, argv.derive("GET", key));
      });
      const values = await this.askInTurn(calls, parts);
      const error = values.find((value) => isErrorReply(value) && !value.equals(WRONG_TYPE));
      if (error !== undefined) return error;
      const isString = (value: Buffer) => !isErrorReply(value) && !isNilReply(value);
      const pairs = values.flatMap((value, i) =>
        isString(value) ? [bytesOf(encodeBulk(step[i] as string)), value] : [],
      );
      pieces.push(Buffer.concat(pairs));
      count += pairs.length;
    }
    return Buffer.concat([bytesOf(`*2\r\n${encodeBulk(next)}*${count}\r\n`), ...pieces]);
  }
}

function* inSteps(keys: KeyList): Iterable<readonly string[]> {
  for (const batch of keys.batches()) {
    for (let from = 0; from < batch.length; from += STEP_VALUES) yield batch.slice(from, from + STEP_VALUES);
  }
}
