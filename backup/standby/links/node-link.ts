/** The replicator's link to one node. It limits the calls and bytes in flight, and queues further calls in order. */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { StandbySlotStatus } from "../../../node/meta/tables/standby.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import { Gate } from "../../../node/replication/gate.ts";
import type { RetimingStatus } from "../../../node/shard/standby/standby-slot.ts";
import type { MessageName, MessageOf } from "../../../node/wire/messages.ts";
import { MAX_STANDBY_BYTES, MAX_STANDBY_CALLS, type StandbyConfirmed } from "../../../node/wire/replication/standby.ts";
import { RequestLink } from "../../archiver/request-link.ts";

/** The payload of each kind of reply. `done` has only the id of the call that it answers. */
interface Results {
  readonly done: { readonly id: number };
  readonly status: StandbySlotStatus;
  readonly confirmed: StandbyConfirmed;
  readonly retimed: RetimingStatus;
}

export type Reply = { [Kind in keyof Results]: { readonly kind: Kind; readonly value: Results[Kind] } }[keyof Results];

interface CallOptions<Kind> {
  readonly reply: Kind;
  /** The size of the data that the node holds in memory until it replies. */
  readonly sizeBytes?: number;
  /** How long to wait for the reply. Defaults to SILENCE_MS. Infinity waits for as long as the link is open. */
  readonly silenceMs?: number;
}

export class NodeLink extends RequestLink<Reply> {
  /**
   * Limits this node to receiving one slot copy at a time, so that its database gets the keys in sorted order.
   * This takes a sixth less time than sending four copies in parallel.
   */
  readonly copies = new Gate(1);
  readonly #clock: Clock;
  readonly #name: () => string;
  /** The calls that wait to be sent. The queue is bounded, because each slot has only one call or one window of chunks at a time. */
  readonly #waiting: { readonly sizeBytes: number; readonly admit: () => void }[] = [];
  #callCount = 0;
  #sizeBytes = 0;

  /** @param name gives the node's name, for errors. */
  constructor(channel: Channel, clock: Clock, name: () => string) {
    super(channel);
    this.#clock = clock;
    this.#name = name;
  }

  /** @throws OperatingError with the code of the node's refusal, or `NotLeading` if the node cannot be reached. */
  async call<Name extends MessageName, Kind extends keyof Results>(
    name: Name,
    message: MessageOf<Name>,
    { reply, sizeBytes = 0, silenceMs }: CallOptions<Kind>,
  ): Promise<Results[Kind]> {
    await new Promise<void>((admit) => {
      this.#waiting.push({ sizeBytes, admit });
      this.#admit();
    });
    try {
      const { kind, value } = await this.request((id, replies) => {
        this.channel.send(name, id, message);
        return replies.next(this.#clock, silenceMs);
      });
      if (kind !== reply) throw new OperatingError("NodeFailed", `it sent the wrong kind of reply to ${name}`);
      return value as Results[Kind];
    } catch (error) {
      throw error instanceof OperatingError ? failureAt(this.#name(), error) : error;
    } finally {
      this.#callCount--;
      this.#sizeBytes -= sizeBytes;
      this.#admit();
    }
  }

  #admit(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#callCount >= MAX_STANDBY_CALLS || (next.sizeBytes > 0 && this.#sizeBytes >= MAX_STANDBY_BYTES)) return;
      this.#waiting.shift();
      this.#callCount++;
      this.#sizeBytes += next.sizeBytes;
      next.admit();
    }
  }
}

/** Returns the error with the node's name added to its message. Connection failures and timeouts get the code `NotLeading`. */
export function failureAt(node: string, error: OperatingError): OperatingError {
  const code = error.code === "NoLink" || error.code === "NodeSilent" ? "NotLeading" : error.code;
  return new OperatingError(code, `node ${node}: ${error.message}`, { data: { node }, cause: error });
}
