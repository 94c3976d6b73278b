/**
 * A client that writes increasing numbers to one key at a slot's leader, and records when each write was acknowledged.
 * A number that is read later then shows how stale the read is, or how many seconds of writes were lost.
 */

import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { commandCall } from "../../../node/calls/slot-call.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { CONVERGE_MS } from "./cluster.ts";
import type { NodeProcess } from "./machine.ts";
import type { SimulatedWorld } from "./world.ts";

const DIGITS = 8;
/** Like a connection pool, the client sends no more writes while this many have no reply. */
const MAX_OPEN_WRITES = 64;

export interface CounterPlace {
  readonly leader: NodeProcess;
  readonly table: TableId;
  readonly tableName: string;
  readonly slot: number;
  readonly key: string;
  readonly valueBytes: number;
}

export class Counter {
  readonly place: CounterPlace;
  /** The leader's term when the counter was created. The counter writes only in this term. */
  readonly term: number | undefined;
  readonly #world: SimulatedWorld;
  readonly #acknowledged: { readonly value: number; readonly atMs: number }[] = [];
  #value = 0;
  #openCount = 0;

  constructor(world: SimulatedWorld, place: CounterPlace) {
    this.#world = world;
    this.place = place;
    this.term = this.replicaOn(place.leader)?.term;
  }

  get name(): string {
    return `${this.place.tableName}/${this.place.slot}`;
  }

  replicaOn(node: NodeProcess | undefined): SlotReplica | undefined {
    return node?.plane?.replicas.find(this.place.table, this.place.slot);
  }

  /**
   * Writes the next number, but only in the original leader's term.
   * A write in a later term would overwrite the evidence of a loss.
   */
  write(): void {
    const { leader, key, valueBytes } = this.place;
    leader.process.soon(async () => {
      const replica = this.replicaOn(leader);
      const isLed = replica?.isServing && replica.term === this.term && leader.plane?.replicas.lease.isHeld;
      if (!isLed || !leader.takesClients || this.#openCount >= MAX_OPEN_WRITES) return;
      const value = ++this.#value;
      const argv = Argv.of("set", key, String(value).padStart(DIGITS, "0").padEnd(valueBytes, "x"));
      this.#openCount++;
      leader.openCount++;
      const reply = await leader.calls?.ask(this.#callOf(leader, argv));
      leader.openCount--;
      this.#openCount--;
      if (String(reply) === "+OK\r\n") this.#acknowledged.push({ value, atMs: this.#world.nowMs });
    });
  }

  /**
   * Reads the key at a follower, as a user with `readFrom: Local` does.
   * Returns how stale the value is, or undefined if the follower would forward the read to the leader.
   */
  readAgeMs(node: NodeProcess): number | undefined {
    const reply = new ReplyWriter(testMemory);
    const reader = { session: { missCount: 0 }, wake() {} };
    if (node.calls?.followerReads.attempt(this.#callOf(node, this.#get), reader, reply) !== "done") return undefined;
    const { nowMs } = this.#world;
    return nowMs - (this.#findFirstAfter(reply.buf.toString("latin1", 0, reply.length))?.atMs ?? nowMs);
  }

  /** Returns the time from the first lost write to the last acknowledged one, or undefined if none is lost. */
  async measureLossMs(node: NodeProcess): Promise<number | undefined> {
    let reply = "";
    node.process.soon(async () => {
      reply = String(await node.calls?.ask(this.#callOf(node, this.#get)));
    });
    await this.#world.reach(CONVERGE_MS, () => (reply.startsWith("$") ? undefined : `${this.name} cannot be read`));
    const first = this.#findFirstAfter(reply);
    return first && (this.#acknowledged.at(-1)?.atMs ?? 0) - first.atMs;
  }

  get #get(): Argv {
    return Argv.of("getrange", this.place.key, 0, DIGITS - 1);
  }

  #findFirstAfter(reply: string): { readonly atMs: number } | undefined {
    const read = Number(reply.split("\r\n")[1]);
    return this.#acknowledged.find(({ value }) => value > read);
  }

  #callOf({ calls }: NodeProcess, argv: Argv) {
    const table = present(calls?.tables.named(this.place.tableName), "the counter's table");
    return commandCall({ table, slot: this.place.slot, protocol: 2 }, commandNamed(argv.text(0)), argv);
  }
}
