/**
 * Serves replicators: passes their calls to the slots of standby tables that this node leads (docs/decisions/0071-standby-tables.md).
 *
 * Invariants
 * 1. Every call gets exactly one reply while its link is open. A failure is a refusal with the error's code.
 * 2. A slot gets the calls of one link in their order of arrival.
 * 3. A copy that is not finished ends with its link.
 * 4. A link that has far more in flight than a replicator may send is closed.
 */

import { messageOf, OperatingError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { StandbySlotStatus } from "../../meta/tables/standby.ts";
import { sizeOfEntries } from "../../shard/copies/copy-ranges.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { RetimingStatus, StandbyRefusal } from "../../shard/standby/standby-slot.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import {
  MAX_STANDBY_BYTES,
  MAX_STANDBY_CALLS,
  type StandbyAddress,
  type StandbyApply,
  type StandbyClaim,
  type StandbyConfirm,
  type StandbyConfirmed,
  type StandbyCopyAbort,
  type StandbyCopyBegin,
  type StandbyCopyChunk,
  type StandbyCopyEnd,
  type StandbyRetime,
  type StandbySeal,
  type StandbyStage,
} from "../../wire/replication/standby.ts";
import type { Channel } from "../channel.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import { type ConfirmDeps, confirmFollowers } from "./confirm-followers.ts";
import { CopyReceiver } from "./copy-receiver.ts";

/**
 * A link may exceed a replicator's limits by this factor,
 * because calls that the replicator has abandoned may still be running here.
 */
const SLACK = 4;
/** The most unfinished copies on one link. A replicator copies only a few slots at once. */
const MAX_OPEN_COPIES = 256;

export interface StandbyCallsDeps extends ConfirmDeps {
  readonly logger: Logger;
  readonly host: ReplicaFinder;
}

/** What one replicator has in flight. */
interface Caller {
  /** The unfinished copies, by the id of the call that began each. */
  readonly copies: Map<number, CopyReceiver>;
  callCount: number;
  sizeBytes: number;
}

type Result = StandbySlotStatus | StandbyConfirmed | RetimingStatus | void;

export class StandbyCalls {
  readonly #deps: StandbyCallsDeps;
  readonly #callers = new Map<Channel, Caller>();

  constructor(deps: StandbyCallsDeps) {
    this.#deps = deps;
  }

  readonly handlers = {
    standbyStatusAsk: this.#handle((ask: StandbyAddress) => this.#find(ask).standby.status()),
    standbyClaim: this.#handle((ask: StandbyClaim) => this.#find(ask).standby.claim(ask.claim)),
    standbyStage: this.#handle(
      ({ table, slot, ...piece }: StandbyStage) => this.#find({ table, slot }).standby.stage(piece),
      ({ bytes }) => bytes.length,
    ),
    standbyApply: this.#handle((ask: StandbyApply) => this.#find(ask).standby.apply(ask.claim, ask.cutNumber)),
    standbyDiscard: this.#handle((ask: StandbyClaim) => this.#find(ask).standby.discard(ask.claim)),
    standbySeal: this.#handle((ask: StandbySeal) => this.#find(ask).standby.seal(ask.claim, ask.cut)),
    standbyRetime: this.#handle((ask: StandbyRetime) => this.#find(ask).standby.retime(ask.mode)),
    standbyConfirm: this.#handle((ask: StandbyConfirm) => this.#confirm(ask)),
    standbyCopyBegin: this.#handle((ask: StandbyCopyBegin, caller, id) => this.#beginCopy(ask, caller, id)),
    standbyCopyChunk: this.#handle(
      (chunk: StandbyCopyChunk, caller) => findCopy(caller, chunk.copy).write(chunk),
      ({ entries }) => entries.sizeBytes ?? sizeOfEntries(entries),
    ),
    standbyCopyEnd: this.#handle((end: StandbyCopyEnd, caller) => findCopy(caller, end.copy).finish(end)),
    standbyCopyAbort: this.#handle(
      async ({ copy }: StandbyCopyAbort, caller) => await caller.copies.get(copy)?.abort(),
    ),
  };

  onOpen(): void {}

  onClose(channel: Channel): void {
    for (const copy of [...(this.#callers.get(channel)?.copies.values() ?? [])]) void copy.abort();
    this.#callers.delete(channel);
  }

  onDrain(): void {}

  /**
   * Returns the message handler for one kind of call.
   * @param sizeOf returns the bytes that a call holds until its reply.
   */
  #handle<Ask>(
    run: (ask: Ask, caller: Caller, id: number) => Promise<Result>,
    sizeOf: (ask: Ask) => number = () => 0,
  ): (channel: Channel, id: number, ask: Ask) => void {
    return (channel, id, ask) => {
      const caller = this.#callers.getOrInsertComputed(channel, () => ({
        copies: new Map(),
        callCount: 0,
        sizeBytes: 0,
      }));
      const sizeBytes = sizeOf(ask);
      const isTooMuch = sizeBytes > 0 && caller.sizeBytes >= SLACK * MAX_STANDBY_BYTES;
      if (isTooMuch || caller.callCount >= SLACK * MAX_STANDBY_CALLS) {
        throw protocolError("more calls to standby slots than may be in flight");
      }
      caller.callCount++;
      caller.sizeBytes += sizeBytes;
      void Promise.try(run, ask, caller, id)
        .finally(() => {
          caller.callCount--;
          caller.sizeBytes -= sizeBytes;
        })
        .then(
          (result) => reply(channel, id, result),
          (error: unknown) => this.#refuse(channel, id, error),
        );
    };
  }

  #refuse(channel: Channel, id: number, error: unknown): void {
    const isExpected = error instanceof OperatingError;
    if (!isExpected) this.#deps.logger.error({ error }, "a replicator's call failed");
    channel.send("standbyRefused", id, { code: isExpected ? error.code : "NodeFailed", text: messageOf(error) });
  }

  #find({ table, slot }: StandbyAddress): ReplicaLog {
    if (this.#deps.topology()?.tables.get(table)?.standby === undefined) {
      throw refusal("NotStandby", `table ${table} is not a standby in this node's topology`);
    }
    const log = this.#deps.host.find(table, slot);
    if (log?.role !== "leader") throw refusal("NotLeading", `this node does not lead slot ${slot}`);
    return log;
  }

  #beginCopy(ask: StandbyCopyBegin, { copies }: Caller, id: number): Promise<void> {
    const { standby } = this.#find(ask);
    if (copies.has(id) || copies.size >= MAX_OPEN_COPIES) {
      throw refusal("OutOfStep", `a link may have ${MAX_OPEN_COPIES} unfinished copies, each with an id of its own`);
    }
    const copy = new CopyReceiver(standby.stageCopy(ask.claim, ask.state), {
      logger: this.#deps.logger,
      onEnded: () => copies.delete(id),
    });
    copies.set(id, copy);
    return copy.begin();
  }

  async #confirm(ask: StandbyConfirm): Promise<StandbyConfirmed> {
    return { behindCount: await confirmFollowers(this.#find(ask), ask.timeoutMs, this.#deps) };
  }
}

function reply(channel: Channel, id: number, result: Result): void {
  if (result === undefined) channel.send("standbyDone", id, {});
  else if ("behindCount" in result) channel.send("standbyConfirmed", id, result);
  else if ("wasDone" in result) channel.send("standbyRetimed", id, result);
  else channel.send("standbyStatus", id, result);
}

function findCopy({ copies }: Caller, id: number): CopyReceiver {
  const copy = copies.get(id);
  if (copy === undefined) throw refusal("OutOfStep", "the copy has ended");
  return copy;
}

function refusal(code: StandbyRefusal, text: string): OperatingError {
  return new OperatingError(code, text);
}
