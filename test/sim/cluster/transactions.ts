/**
 * Clients of a `Together` table. A write transaction appends one token to keys in several slots, and a read transaction reads all
 * keys. Each token lists its slots, so every read can tell whether it sees only a part of a transaction.
 */

import { Argv } from "../../../node/base/argv.ts";
import { batchCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import type { NodeProcess } from "./machine.ts";
import type { SimulatedWorld } from "./world.ts";

const MAX_OPEN = 40;

export class Transactions {
  /** The tokens of the acknowledged transactions. */
  readonly acknowledged: string[] = [];
  /** The tokens that any read has returned. */
  readonly shown = new Set<string>();
  lastRead: string | undefined;
  /** Whether the table may be `Spread` at the moment, in which case a CROSSSLOT error is a valid reply. */
  mayBeSpread = false;
  readonly #world: SimulatedWorld;
  readonly #keys: string[] = [];
  readonly #openCounts = new WeakMap<NodeProcess, number>();
  #count = 0;

  constructor(world: SimulatedWorld, slotCount: number) {
    this.#world = world;
    for (const tag of "abcdefghijklmnopqrstuvwxyz")
      this.#keys[slotOf(Buffer.from(tag), 0, 1, hashLayout(slotCount))] = `{${tag}}all`;
  }

  write(node: NodeProcess): void {
    const slots = [...this.#keys.keys()].filter(() => this.#world.random.nextBelow(3) > 0);
    const token = `[${++this.#count}:${slots.join("")}]`;
    const commands = slots.map((slot) => Argv.of("append", this.#keys[slot] as string, token));
    if (slots.length > 0) this.#send(node, commands, () => this.acknowledged.push(token));
  }

  read(node: NodeProcess): void {
    this.#send(node, [Argv.of("mget", ...this.#keys)], (reply) => {
      const values = reply.split("$").slice(1);
      for (const [token, slots = ""] of reply.matchAll(/\[\d+:(\d+)\]/g)) {
        this.shown.add(token);
        const lacking = [...slots].find((slot) => !values[Number(slot)]?.includes(token));
        if (lacking !== undefined) this.#world.fail(`half a transaction: slot ${lacking} lacks ${token}`);
      }
      this.lastRead = reply;
    });
  }

  #send(node: NodeProcess, commands: Argv[], onSuccess: (reply: string) => void): void {
    const table = node.calls?.tables.named("default");
    const count = (change: number) => this.#openCounts.set(node, (this.#openCounts.get(node) ?? 0) + change);
    if (table === undefined || !node.takesClients || (this.#openCounts.get(node) ?? 0) >= MAX_OPEN) return;
    const steps = commands.map((argv) => ({ command: commandNamed(argv.text(0)), argv }));
    const slot = this.#world.random.nextBelow(table.slots);
    count(1);
    node.process.soon(async () => {
      const reply = String(await node.calls?.ask(batchCall({ table, slot, protocol: 2 }, steps, undefined)));
      count(-1);
      this.#world.note(`${node.machine.host} transaction: ${commands[0]?.text(2)} ${reply.split("\r", 1)}`);
      if (reply.includes("CROSSSLOT") && !this.mayBeSpread) this.#world.fail(`error reply: ${reply.trim()}`);
      if (!reply.startsWith("*")) return;
      this.#world.count("transactions");
      onSuccess(reply);
    });
  }
}
