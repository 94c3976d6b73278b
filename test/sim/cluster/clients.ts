/**
 * Simulated clients of all nodes, and the check of the replies that they received. Each slot has one key, and every write appends
 * a unique token to it. The final value therefore shows which writes took effect, how often, and in which order.
 */

import { Argv } from "../../../node/base/argv.ts";
import { commandCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { SlotShard } from "../../../node/shard/slot-shard.ts";
import type { Machine, NodeProcess } from "./machine.ts";
import { watchOutcome } from "./receipts/excuses.ts";
import { findSlotKeys } from "./slot-keys.ts";
import type { Entry } from "./synchronous/invariants.ts";
import type { SimulatedWorld } from "./world.ts";

export interface Command {
  readonly slot: number;
  readonly node: NodeProcess;
  /** The unique text that a write appends to its key. Undefined for a read. */
  readonly token: string | undefined;
  readonly sentMs: number;
  repliedMs: number;
  reply?: string;
  readTerm?: number | undefined;
  executed?: Execution;
}

/** Where a write was executed, and its log entry. */
export interface Execution extends Entry {
  readonly machine: Machine;
  readonly replica: number;
  readonly epoch: number;
  readonly atMs: number;
  /** Whether the leader knew of members in the slot's in-sync set. */
  readonly hasSetMembers: boolean;
}

export function hasSucceeded({ reply }: Pick<Command, "reply">): boolean {
  return reply?.[0] === ":" || reply?.[0] === "$";
}

export class Clients {
  readonly commands: Command[] = [];
  lastAcknowledged: Command | undefined;
  readonly #world: SimulatedWorld;
  /** The term in which a leader last returned each read reply. The key is `<slot> <reply>`. */
  readonly #readTerms = new Map<string, number>();
  readonly #keys: readonly string[];
  readonly #bySlot: Command[][];
  readonly #onShown: (entry: Entry) => void;

  /** @param onShown is called when a client learns of a write to a synchronous table, from its reply or from a read. */
  constructor(world: SimulatedWorld, slotCount: number, onShown: (entry: Entry) => void) {
    this.#onShown = onShown;
    this.#world = world;
    this.#keys = findSlotKeys(slotCount);
    this.#bySlot = this.#keys.map(() => []);
  }

  /** Wraps the slots that the node leads, to record where and in which term each command is executed. */
  watch({ machine, agent }: NodeProcess): void {
    machine.data.watch.onLead = (replica) => {
      const { shard, table, slot } = replica;
      shard.execute = (request, reply) => {
        const { argv } = request;
        const start = reply.length;
        const term = shard.log.leadTerm;
        const outcome = SlotShard.prototype.execute.call(shard, request, reply);
        const write = outcome === "done" && argv.count === 3 && this.commands[Number(argv.text(2).slice(1, -1))];
        if (write)
          write.executed = {
            machine,
            replica: shard.log.replica,
            epoch: agent.current()?.epoch ?? 0,
            table,
            slot,
            term,
            index: shard.log.index,
            hasSetMembers: replica.hasSetMembers && shard.leadership !== undefined,
            atMs: this.#world.nowMs,
          };
        else if (outcome === "done")
          this.#readTerms.set(`${shard.slot} ${reply.buf.toString("latin1", start, reply.length)}`, term);
        return outcome;
      };
    };
  }

  send(node: NodeProcess, slot: number, isWrite: boolean): Command {
    const world = this.#world;
    const token = isWrite ? `<${this.commands.length}>` : undefined;
    const command: Command = { slot, node, token, sentMs: world.nowMs, repliedMs: Number.POSITIVE_INFINITY };
    const key = this.#keys[slot] as string;
    const argv = token ? Argv.of("append", key, token) : Argv.of("get", key);
    this.commands.push(command);
    this.#bySlot[slot]?.push(command);
    node.openCount++;
    node.process.soon(async () => {
      const { calls } = node;
      const call =
        calls && commandCall({ table: calls.tables.default, slot, protocol: 2 }, commandNamed(argv.text(0)), argv);
      const checkOutcome = call && watchOutcome(node, call);
      const reply = await (call && calls.ask(call));
      node.openCount--;
      command.reply = String(reply);
      checkOutcome?.(command.reply);
      command.readTerm = this.#readTerms.get(`${slot} ${command.reply}`);
      command.repliedMs = world.nowMs;
      if (isWrite && hasSucceeded(command)) this.lastAcknowledged = command;
      const shown = hasSucceeded(command) ? (isWrite ? command : this.#findLastWrite(command))?.executed : undefined;
      if (shown?.hasSetMembers) this.#onShown(shown);
      world.note(`${node.machine.host} client: slot ${slot} ${token ?? "read"} ${command.reply.split("\r", 1)}`);
    });
    return command;
  }

  /**
   * Checks a slot's history against the slot's final read. Returns the acknowledged writes that a later term's leader lacked.
   * Such a write can reappear: a successor that has written nothing fetches the write when it becomes the leader again.
   */
  judge({ slot, reply: value = "" }: Command): Command[] {
    const world = this.#world;
    const tokens = value.match(/<\d+>/g) ?? [];
    if (new Set(tokens).size < tokens.length) world.fail(`doubled write: slot ${slot} has ${tokens.join("")}`);
    const done = this.#bySlot[slot]?.filter(hasSucceeded) ?? [];
    const lost: Command[] = [];
    for (const write of done) {
      const { token } = write;
      if (token === undefined) continue;
      world.count("writes");
      const without = done.filter(
        (read) => !read.token && read.sentMs > write.repliedMs && !read.reply?.includes(token),
      );
      const stale = without.find(({ readTerm = 0 }) => readTerm <= (write.executed?.term ?? Number.POSITIVE_INFINITY));
      if (stale) world.fail(`stale read: slot ${slot} lacked ${token} at ${stale.repliedMs.toFixed(2)}`);
      if (without.length > 0 || !value.includes(token)) lost.push(write);
      if (!value.includes(token)) continue;
      const length = value.indexOf(token) + token.length - value.indexOf("<");
      if (write.reply !== `:${length}\r\n`) world.fail(`moved write: ${token} of slot ${slot}`);
    }
    return lost;
  }

  /** Returns the last write of each earlier read of the slot whose value the final read does not continue. */
  listVanished({ slot, reply = "" }: Command): Command[] {
    const textOf = (value: string) => value.split("\r\n")[1] ?? "";
    const reads = this.#bySlot[slot]?.filter((one) => one.token === undefined && hasSucceeded(one)) ?? [];
    return reads.flatMap((read) =>
      textOf(reply).startsWith(textOf(read.reply ?? "")) ? [] : (this.#findLastWrite(read) ?? []),
    );
  }

  #findLastWrite({ reply = "" }: Command): Command | undefined {
    const at = reply.lastIndexOf("<");
    return at < 0 ? undefined : this.commands[Number.parseInt(reply.slice(at + 1), 10)];
  }
}
