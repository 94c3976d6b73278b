/**
 * Simulated clients of a consistent table, and of an asynchronous table in the same cluster.
 * history.ts checks the replies that they receive.
 */

import { Argv } from "../../../../node/base/argv.ts";
import { present } from "../../../../node/base/assert.ts";
import type { Calls } from "../../../../node/calls/calls.ts";
import { render } from "../../../../node/calls/replies/replies.ts";
import { batchCall, type CallTarget, commandCall, type SlotCall } from "../../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { SlotShard } from "../../../../node/shard/slot-shard.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import type { Shape } from "../cluster.ts";
import type { NodeProcess } from "../machine.ts";
import { watchOutcome } from "../receipts/excuses.ts";
import { findSlotKeys, slotOfKey } from "../slot-keys.ts";
import type { SimulatedWorld } from "../world.ts";
import { AppendHistory, type Write } from "./history.ts";

export const BESIDE = "beside";
const NO_ROOM = /^-(EXECABORT Transaction discarded because of: )?(OOM|MISCONF) /;
const NOT_EXECUTED = /^-(EXECABORT .*: )?(TRYAGAIN|CLUSTERDOWN|NOREPLICAS) /;
const UNKNOWN = /^-ERR outcome unknown/;

export interface Exchange {
  readonly node: NodeProcess;
  readonly table: string;
  readonly isWrite: boolean;
  readonly sentMs: number;
  repliedMs?: number;
  reply?: string;
}

interface Request {
  /** The commands to send. Several commands are sent as one transaction. The first argument of each command is a key. */
  readonly commands: readonly (readonly string[])[];
  readonly table?: string;
  /** Sends the call in a pipeline with other calls. If absent, the call is sent by itself. */
  readonly ask?: (call: SlotCall) => Promise<Buffer>;
  readonly onSuccess?: (reply: string) => void;
  readonly onRefused?: () => void;
}

/** A key that is set once, with a time to live. */
interface Expiring {
  readonly key: string;
  readonly expiresMs: number;
  /** The key's state according to the replies that clients have received. */
  stage: "sent" | "set" | "gone";
}

export function countBesideSlots({ slots }: Shape): number {
  return Math.min(slots, 16);
}

export function isSuccess({ reply }: Exchange): boolean {
  return reply !== undefined && !reply.startsWith("-");
}

/** Returns the bulk strings in a RESP reply. A nil becomes an empty string. */
function valuesIn(reply: string): string[] {
  return [...reply.matchAll(/\$(?:-1|\d+\r\n(.*))\r\n/g)].map(([, value = ""]) => value);
}

export class ConsistentClients {
  readonly exchanges: Exchange[] = [];
  lastSuccess: Exchange | undefined;
  hasClockJumped = false;
  hasFullDisk = false;
  readonly #world: SimulatedWorld;
  readonly #shape: Shape;
  readonly #fail: (reason: string) => void;
  readonly #history: AppendHistory;
  /** The hash tag of each slot. */
  readonly #tags: readonly string[];
  readonly #expiring: Expiring[] = [];
  readonly #acknowledgedMs = new Map<Write, number>();
  /** The final value of each key. `judge` fills this map. */
  readonly #last = new Map<string, string>();

  /** @param fail called when a reply violates the table's guarantees. */
  constructor(world: SimulatedWorld, shape: Shape, fail: (reason: string) => void) {
    this.#world = world;
    this.#shape = shape;
    this.#fail = fail;
    this.#history = new AppendHistory(fail);
    this.#tags = findSlotKeys(shape.slots).map((key) => `{${key}}`);
  }

  /** Wraps the shard to record which leader executes each write, and in which term. */
  watch(node: NodeProcess, shard: SlotShard): void {
    shard.execute = (request, reply) => {
      const { argv } = request;
      const outcome = SlotShard.prototype.execute.call(shard, request, reply);
      const write = outcome === "done" && argv.count === 3 ? this.#history.writes.get(argv.text(2)) : undefined;
      if (write !== undefined) write.executedBy = `${node.machine.host} ${shard.log.leadTerm}`;
      return outcome;
    };
  }

  sendAny(node: NodeProcess): void {
    const world = this.#world;
    const slot = this.#pickSlot();
    const [write, read] = [() => this.write(node, slot), () => this.read(node, slot)];
    world.pick<() => unknown>([
      ...[write, write, write, read, read, read],
      () => this.transact(node, slot),
      () => this.#readAll(node, slot),
      () => this.pipeline(node, slot),
      () => this.copy(node, slot),
      () => this.#readAtFollower(node, slot),
      () =>
        world.pick([true, false, false])
          ? this.setExpiring(node, slot, world.pick([100, 400, 1500]))
          : this.readExpiring(node),
      () => this.writeBeside(node, slot),
    ])();
  }

  writeBeside(node: NodeProcess, slot: number): Exchange {
    return this.#send(node, { table: BESIDE, commands: [["incr", this.#keyOf(slot)]] });
  }

  write(node: NodeProcess, slot: number): Exchange {
    return this.#append(node, this.#history.beginWrite([this.#keyOf(slot)]));
  }

  read(node: NodeProcess, slot: number): Exchange {
    return this.#read(node, [this.#keyOf(slot)]);
  }

  transact(node: NodeProcess, slot: number): void {
    const others = this.#keysWith(slot).filter((key) => key !== this.#keyOf(slot) && this.#world.pick([true, false]));
    this.#append(node, this.#history.beginWrite([this.#keyOf(slot), ...others]));
  }

  pipeline(node: NodeProcess, slot: number): void {
    const lane = present(node.calls, "a node that takes clients").newLane();
    let write: Write | undefined;
    for (let count = 0; count < 3; count++) {
      write = this.#history.beginWrite([this.#world.pick(this.#keysWith(slot))], write);
      this.#append(node, write, (call) => lane.enqueue(call).whole());
    }
  }

  /** Sends a transaction that copies one key to another. If a failover loses the source's value, it must lose the copy too. */
  copy(node: NodeProcess, slot: number): void {
    const source = this.#keyOf(slot);
    const target = this.#world.pick(this.#copiesOf(slot));
    this.#send(node, {
      commands: [
        ["exists", target],
        ["copy", source, target, "replace"],
      ],
    });
  }

  setExpiring(node: NodeProcess, slot: number, lifeMs: number): Exchange {
    const key = `${this.#tags[slot]}expiring${this.#expiring.length}`;
    const expiring: Expiring = { key, expiresMs: this.#world.nowMs + lifeMs, stage: "sent" };
    this.#expiring.push(expiring);
    const onSuccess = () => {
      if (expiring.stage === "sent") expiring.stage = "set";
    };
    return this.#send(node, { commands: [["set", key, "alive", "px", String(lifeMs)]], onSuccess });
  }

  /** Reads the key of the latest `setExpiring`, and checks that it has neither expired early nor reappeared. */
  readExpiring(node: NodeProcess): Exchange | undefined {
    const expiring = this.#expiring.at(-1);
    if (expiring === undefined) return undefined;
    const { key, stage, expiresMs } = expiring;
    const onSuccess = (reply: string) => {
      const isThere = reply.includes("alive");
      if (isThere && stage === "gone") this.#fail(`revived key: ${key}`);
      if (isThere && expiring.stage === "sent") expiring.stage = "set";
      if (isThere || stage === "sent") return;
      expiring.stage = "gone";
      // The factor 1.02 allows for the nodes' clocks, which drift by up to 1 % of the elapsed time.
      if (!this.hasClockJumped && 1.02 * this.#world.nowMs < expiresMs) this.#fail(`lost write: ${key} is gone early`);
    };
    return this.#send(node, { commands: [["get", key]], onSuccess });
  }

  /** Reads the final value of every key, and checks the history against these values. No other command may be in flight. */
  async judge(node: NodeProcess, limitMs: number): Promise<void> {
    const slots = [...this.#tags.keys()];
    const last = this.#last;
    const get = (key: string, take: (value: string) => void) =>
      this.#send(node, { commands: [["get", key]], onSuccess: (reply) => take(valuesIn(reply)[0] ?? "") });
    const reads = slots.flatMap((slot) => [
      ...this.#keysOf(slot).map((key) => get(key, (value) => last.set(key, value))),
      ...this.#copiesOf(slot).map((key) => get(key, (value) => this.#history.noteCommitted(this.#keyOf(slot), value))),
      this.#send(node, { table: BESIDE, commands: [["get", this.#keyOf(slot)]] }),
    ]);
    await this.#world.reach(limitMs, () =>
      reads.every(({ reply }) => reply) ? undefined : "a last read has no reply",
    );
    const failed = reads.find((read) => !isSuccess(read));
    if (failed) this.#world.fail(`late: a last read of the table ${failed.table} got ${failed.reply?.trim()}`);
    else this.#history.judge(last);
  }

  /** The time at which the oldest lost write was acknowledged, or Infinity if no write is lost. Valid only after `judge`. */
  get firstLossMs(): number {
    const isLost = ({ keys, token }: Write) => keys.some((key) => !this.#last.get(key)?.includes(token));
    return Math.min(...[...this.#acknowledgedMs].filter(([write]) => isLost(write)).map(([, atMs]) => atMs));
  }

  #pickSlot(): number {
    return this.#world.random.nextBelow(this.#shape.slots);
  }

  #keyOf(slot: number): string {
    return `${this.#tags[slot]}first`;
  }

  #keysOf(slot: number): string[] {
    return [this.#keyOf(slot), `${this.#tags[slot]}second`];
  }

  /** Returns the slots that can be in one transaction with `slot`: all slots in a `Together` table, and otherwise only `slot`. */
  #slotsWith(slot: number): number[] {
    return this.#shape.leaders === "Together" ? [...this.#tags.keys()] : [slot];
  }

  #keysWith(slot: number): string[] {
    return this.#slotsWith(slot).flatMap((one) => this.#keysOf(one));
  }

  #copiesOf(slot: number): string[] {
    return this.#slotsWith(slot).map((one) => `${this.#tags[one]}copy${slot}`);
  }

  #append(node: NodeProcess, write: Write, ask?: Request["ask"]): Exchange {
    return this.#send(node, {
      commands: write.keys.map((key) => ["append", key, write.token]),
      ...(ask && { ask }),
      onSuccess: (reply) => {
        this.#world.count(write.keys.length > 1 ? "transactions" : "writes");
        this.#acknowledgedMs.set(write, this.#world.nowMs);
        this.#history.acknowledge(
          write,
          [...reply.matchAll(/:(\d+)/g)].map(([, length]) => Number(length)),
        );
      },
      onRefused: () => {
        write.outcome = "refused";
      },
    });
  }

  /** Reads from a follower, as after READONLY. The value may be stale, but must contain only committed writes. */
  #readAtFollower({ calls, process }: NodeProcess, slot: number): void {
    const key = this.#keyOf(slot);
    process.soon(() => {
      const call = calls && this.#callOf(calls, "default", [["get", key]]);
      if (call?.kind !== "command") return;
      const reader = { session: { missCount: 0 }, wake() {} };
      const reply = render(testMemory, 2, (writer) => void calls?.followerReads.attempt(call, reader, writer));
      const [value] = valuesIn(String(reply));
      if (value === undefined) return;
      this.#world.count("reads at followers");
      this.#history.noteCommitted(key, value);
    });
  }

  #readAll(node: NodeProcess, slot: number): void {
    this.#read(node, this.#keysWith(slot));
  }

  #read(node: NodeProcess, keys: readonly string[]): Exchange {
    const read = this.#history.beginRead(keys);
    const onSuccess = (reply: string) => {
      this.#world.count("reads");
      this.#history.endRead(read, valuesIn(reply));
    };
    return this.#send(node, { commands: keys.map((key) => ["get", key]), onSuccess });
  }

  #send(node: NodeProcess, request: Request): Exchange {
    const world = this.#world;
    const { commands, table = "default" } = request;
    const calls = present(node.calls, "a node that takes clients");
    const call = this.#callOf(calls, table, commands);
    const exchange: Exchange = { node, table, isWrite: call.isWrite, sentMs: world.nowMs };
    const text = `${node.machine.host} client of ${table}: ${commands.map((words) => words.join(" ")).join(", ")}`;
    this.exchanges.push(exchange);
    node.openCount++;
    world.note(`${text} is sent`);
    node.process.soon(async () => {
      const checkOutcome = watchOutcome(node, call);
      const reply = String(await (request.ask?.(call) ?? calls.ask(call)));
      checkOutcome(reply);
      node.openCount--;
      Object.assign(exchange, { reply, repliedMs: world.nowMs });
      world.note(`${text} gets ${reply.replaceAll(/(<\d+>)+(?=<)/g, "…").replaceAll("\r\n", " ")}`);
      if (NOT_EXECUTED.test(reply) || (this.hasFullDisk && NO_ROOM.test(reply))) request.onRefused?.();
      else if (call.isWrite && UNKNOWN.test(reply)) world.count("outcomes unknown");
      else if (/^(-|$)|\n-/.test(reply)) world.fail(`error reply: ${text} got ${reply.trim()}`);
      else {
        if (table !== BESIDE) this.lastSuccess = exchange;
        request.onSuccess?.(reply);
      }
    });
    return exchange;
  }

  #callOf(calls: Calls, table: string, commands: Request["commands"]): SlotCall {
    const steps = commands.map((words) => {
      const shape = commandNamed(words[0] ?? "");
      return { shape, command: shape, argv: Argv.of(...words) };
    });
    const { shape, argv } = present(steps[0], "a command");
    const slot = slotOfKey(argv.text(1), table === BESIDE ? countBesideSlots(this.#shape) : this.#shape.slots);
    const target: CallTarget = { table: present(calls.tables.named(table), `the table ${table}`), slot, protocol: 2 };
    return steps.length > 1 ? batchCall(target, steps, undefined) : commandCall(target, shape, argv);
  }
}
