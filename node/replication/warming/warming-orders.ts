/**
 * Runs the warming orders that the manager lists in its replies to heartbeats, and reports on them (meta/api/warming-api.ts).
 * An order that cannot be carried out counts as done at once, so that its hand-over does not wait.
 */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { WarmingOrder, WarmingReport } from "../../meta/api/warming-api.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { ReplicaWarming } from "../../shard/replica/replica-warming.ts";
import type { WarmAnswer } from "../../wire/replication/warming.ts";
import type { Channel } from "../channel.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";
import { WarmSender } from "./warm-sender.ts";

/** The bytes that all orders together may have in flight. A late batch is built from the bytes that were sent, so they are kept. */
const WINDOW_BYTES = 4 * 1024 * 1024;

export interface WarmingOrdersDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly host: ReplicaFinder;
  readonly warming: ReplicaWarming;
  readonly manager: Pick<ManagerPort, "heartbeatNow">;
}

interface Running {
  readonly sender: WarmSender | undefined;
  isDone: boolean;
}

export class WarmingOrders {
  /** The records that this node has sent, and those of them that it gave up because they kept coming late. */
  readonly totals = { sent: 0, late: 0 };
  readonly #deps: WarmingOrdersDeps;
  /** The links that followers have dialled. Their log streams use the same links. */
  readonly #channels = new Map<NodeId | undefined, Channel>();
  readonly #orders = new Map<string, Running>();
  readonly #senders = new Set<WarmSender>();
  #lastId = 0;

  constructor(deps: WarmingOrdersDeps) {
    this.#deps = deps;
  }

  /** The message handlers for incoming links. */
  readonly handlers = {
    warmAnswer: (channel: Channel, id: number, answer: WarmAnswer): void => {
      for (const sender of this.#senders) if (sender.channel === channel) sender.noteAnswer(id, answer);
    },
  };

  onOpen(channel: Channel): void {
    this.#channels.set(channel.peer, channel);
  }

  onClose(channel: Channel): void {
    if (this.#channels.get(channel.peer) === channel) this.#channels.delete(channel.peer);
    for (const sender of this.#senders) if (sender.channel === channel) sender.end("linkClosed");
  }

  /** Starts the orders that are new, and cancels those that are not listed. */
  follow(listed: readonly WarmingOrder[]): void {
    const orders = this.#deps.warming.isEnabled ? listed : [];
    for (const [id, { sender }] of this.#orders) {
      if (orders.some((order) => order.id === id)) continue;
      sender?.end("cancelled");
      this.#orders.delete(id);
    }
    for (const order of orders) {
      if (!this.#orders.has(order.id)) this.#start(order);
      this.#orders.get(order.id)?.sender?.schedule.noteLeft(this.#deps.clock.monotonicMs(), order.leftMs);
    }
  }

  /** Returns the reports for the next heartbeat, or undefined if this node takes no part in warming. */
  report(): WarmingReport[] | undefined {
    if (!this.#deps.warming.isEnabled) return undefined;
    return [...this.#orders].map(([id, { sender, isDone }]) => ({
      id,
      isDone,
      percent: isDone ? 100 : (sender?.percent ?? 0),
      sentBytes: sender?.sentBytes ?? 0,
    }));
  }

  #start(order: WarmingOrder): void {
    const sender = this.#createSender(order);
    const running: Running = { sender, isDone: false };
    this.#orders.set(order.id, running);
    void (sender === undefined ? Promise.resolve() : this.#run(order, sender)).then(() => {
      running.isDone = true;
      this.#deps.manager.heartbeatNow();
    });
  }

  #createSender({ to, slots }: WarmingOrder): WarmSender | undefined {
    const { clock, host, warming } = this.#deps;
    const channel = this.#channels.get(to);
    if (channel === undefined) return undefined;
    const logs = slots.flatMap(([table, numbers]) => numbers.flatMap((slot) => host.find(table, slot) ?? []));
    return new WarmSender({
      clock,
      channel,
      pace: warming.createPace(),
      walk: warming.walk(logs),
      nextId: () => ++this.#lastId >>> 0,
      windowBytes: () => WINDOW_BYTES / this.#senders.size,
      measureShortage: () => warming.measureShortage(),
      countOrders: () => this.#senders.size,
      totals: this.totals,
    });
  }

  async #run({ to }: WarmingOrder, sender: WarmSender): Promise<void> {
    const { clock, logger } = this.#deps;
    const fromMs = clock.monotonicMs();
    this.#senders.add(sender);
    try {
      const outcome = await sender.run();
      const { sentCount: records, sentBytes, lateCount: late } = sender;
      const durationMs = Math.round(clock.monotonicMs() - fromMs);
      if (records > 0) logger.info({ node: to, outcome, records, late, sentBytes, durationMs }, "warmed a successor");
    } catch (error) {
      // Sending changes no data, so a fault here must not end the node in the middle of a hand-over.
      logger.error({ node: to, error: messageOf(error) }, "cannot warm a successor; it takes over with a cold cache");
    } finally {
      this.#senders.delete(sender);
    }
  }
}
