/**
 * The real shards, engine and log on an in-memory disk, for tests of the client server.
 * Slots are added synchronously, and no background work runs.
 * Tests inject faults through fields: `missNext` causes cache misses, `refusal` makes a slot refuse all commands, and
 * `appendError` fails the log append at the end of the turn.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import { Engine } from "../../../node/engine/engine.ts";
import { engineOptions } from "../../../node/engine/engine-options.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { Executors, Outcome, Refusal, SlotExecutor } from "../../../node/shard/executor.ts";
import { ShardNode } from "../../../node/shard/shard-node.ts";
import { Shards } from "../../../node/shard/shards.ts";
import { SlotData } from "../../../node/shard/slot-data.ts";
import { SlotShard } from "../../../node/shard/slot-shard.ts";
import { TurnLogGate } from "../../../node/shard/turn-log-gate.ts";
import { settle } from "../clocks/virtual-clock.ts";
import { testMemory } from "../limits/test-memory.ts";
import { MemoryStore } from "../storage/memory-store.ts";
import { REPLICA, TestLog } from "../storage/test-log.ts";

const registry = new CommandRegistry<never>(loggedCommands);
const CACHE_BYTES = 256 * 1024 * 1024;
const HASH_KEY = { k0: 0x01234567, k1: 0x89abcdef | 0 };

/** A SlotShard with faults that a test switches on. */
class MapExecutor extends SlotShard {
  /** The number of upcoming executions that report a cache miss. */
  missNext = 0;
  /** Returns the load of such a miss. By default, it takes one event-loop iteration. */
  loaded: () => Promise<void> = settle;
  executedCount = 0;
  /**
   * The last refusal that the shard set by itself. If `refusal` differs from this, a test set it, and all commands are refused.
   */
  #ownRefusal: Refusal | undefined;

  override get isServing(): boolean {
    return super.isServing;
  }

  /** Makes the replica a leader or a follower. */
  override set isServing(isServing: boolean) {
    this.setRole(isServing ? "leader" : "follower");
    this.becomeReady();
  }

  override execute(...parts: Parameters<SlotExecutor["execute"]>): Outcome {
    return this.#unlessFaulty(() => super.execute(...parts));
  }

  override executeAll(...parts: Parameters<SlotExecutor["executeAll"]>): Outcome {
    return this.#unlessFaulty(() => super.executeAll(...parts));
  }

  override executeAcross(...parts: Parameters<SlotExecutor["executeAcross"]>): Outcome {
    return this.#unlessFaulty(() => super.executeAcross(...parts));
  }

  #unlessFaulty(run: () => Outcome): Outcome {
    if (this.missNext > 0) {
      this.missNext--;
      return { loaded: this.loaded() };
    }
    if (this.refusal !== undefined && this.refusal !== this.#ownRefusal) return "refused";
    const outcome = run();
    this.#ownRefusal = this.refusal;
    if (outcome === "done") this.executedCount++;
    return outcome;
  }

  override beginLong(...parts: Parameters<SlotExecutor["beginLong"]>): ReturnType<SlotExecutor["beginLong"]> {
    const run = super.beginLong(...parts);
    const step = run.step.bind(run);
    run.step = (reply) => {
      const before = this.refusal;
      const outcome = step(reply);
      if (this.refusal !== before) this.#ownRefusal = this.refusal;
      return outcome;
    };
    return run;
  }
}

export class MapExecutors implements Executors {
  /** An error for the next `endTurn` to return. Unlike a real failure to append to the log, it rolls back no writes. */
  appendError: string | undefined;
  turnCount = 0;
  readonly memory = testMemory;
  readonly #engine: Engine;
  readonly #node: ShardNode;
  readonly #shards: Shards;

  constructor() {
    const machine = new TestLog();
    const log = machine.open({ storedSlots: [] });
    const fatal = (error: unknown) => {
      throw error;
    };
    const gate = new TurnLogGate();
    const store = new MemoryStore();
    this.#engine = new Engine(engineOptions(CACHE_BYTES), {
      store,
      clock: machine.clock,
      log: gate,
      memory: testMemory,
      fatal,
    });
    this.#node = new ShardNode({
      log,
      engine: this.#engine,
      fatal,
      clock: new SystemClock(),
      memory: testMemory,
      seeds: new Prng(1),
      resolve: (argv) => registry.resolve(argv),
      refuseForRoom: () => undefined,
      level: () => MAX_FEATURE_LEVEL,
      onCommandFailed: fatal,
    });
    this.#shards = new Shards(this.#node);
    Object.assign(gate, { log, shards: this.#shards });
    // No need to await this: an empty in-memory store opens before the next iteration of the event loop.
    void this.#engine.open();
  }

  get scriptRuns(): Shards["scriptRuns"] {
    return this.#shards.scriptRuns;
  }

  get lease(): Shards["lease"] {
    return this.#shards.lease;
  }

  get changes(): Shards["changes"] {
    return this.#shards.changes;
  }

  openLoads(...request: Parameters<Shards["openLoads"]>): ReturnType<Shards["openLoads"]> {
    return this.#shards.openLoads(...request);
  }

  onServing(listener: () => void): () => void {
    return this.#shards.onServing(listener);
  }

  /** Makes this node the leader of a slot. If the slot was added before, it keeps its data. */
  add(table: TableId, slot: number): MapExecutor {
    const executor = this.find(table, slot) ?? this.#open(table, slot);
    executor.isServing = true;
    return executor;
  }

  find(table: TableId, slot: number): MapExecutor | undefined {
    return this.#shards.find(table, slot) as MapExecutor | undefined;
  }

  leading(table: TableId): Iterable<MapExecutor> {
    return this.#shards.leading(table) as Iterable<MapExecutor>;
  }

  endTurn(): string | undefined {
    this.turnCount++;
    const error = this.#shards.endTurn() ?? this.appendError;
    this.appendError = undefined;
    return error;
  }

  #open(table: TableId, slot: number): MapExecutor {
    const data = new SlotData(this.#engine, this.#engine.openSlot({ table, slot, hashKey: HASH_KEY }, REPLICA));
    const log = this.#node.log.slot(table, slot, REPLICA);
    log.leadTerm = 1;
    const executor = new MapExecutor(this.#node, log, { data, state: data.state });
    this.#shards.add(executor);
    return executor;
  }
}
