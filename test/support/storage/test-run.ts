/**
 * Runs a long command (a LongRun) step by step, and collects its reply. For comparison, `runWhole` runs a command in one piece.
 */

import { Argv } from "../../../node/base/argv.ts";
import { CommandRegistry, dataCommands } from "../../../node/commands/registry.ts";
import { type Protocol, ReplyWriter } from "../../../node/resp/reply.ts";
import type { LongRun, Outcome, SlotExecutor, StepOutcome } from "../../../node/shard/executor.ts";
import type { Miss } from "../../../node/shard/slot-data.ts";
import { testMemory } from "../limits/test-memory.ts";
import { ONE_SLOT } from "./test-log.ts";

export type Parts = readonly (string | number)[];

const registry = new CommandRegistry<never>(dataCommands);

export function callOf(parts: Parts | Argv) {
  const argv = parts instanceof Argv ? parts : Argv.of(...parts);
  const command = registry.resolve(argv);
  if (typeof command === "string" || command.scope !== "data") throw new Error(String(command));
  return { command, argv };
}

/** Calls `make` for each of `count` elements, and returns all their command arguments in one list. */
export function elements(count: number, make: (index: number) => Parts): Parts {
  return Array.from({ length: count }, (_, index) => make(index)).flat();
}

/** Returns a text of `sizeBytes` that is numbered throughout, so that no two of its pages are equal. */
export function longText(sizeBytes: number, mark = "t"): string {
  return elements(Math.ceil(sizeBytes / 500), (i) => [`${i}`.padEnd(500, mark)])
    .join("")
    .slice(0, sizeBytes);
}

/** Repeats `attempt` after each cache miss, and returns its first other outcome. */
export async function retryMisses(attempt: () => Outcome): Promise<Exclude<Outcome, Miss>> {
  for (let outcome = attempt(); ; outcome = attempt()) {
    if (typeof outcome === "string") return outcome;
    await outcome.loaded;
  }
}

export function outcomeOf(executor: SlotExecutor, parts: Parts): Outcome {
  const { command, argv } = callOf(parts);
  return executor.execute({ command, argv }, new ReplyWriter(testMemory));
}

/** Runs the command inside an EXEC, where it is not split into steps, and returns its reply. */
export async function runWhole(executor: SlotExecutor, parts: Parts | Argv, protocol: Protocol = 2): Promise<string> {
  const reply = new ReplyWriter(testMemory);
  reply.protocol = protocol;
  const batch = [callOf(parts)];
  for (;;) {
    const outcome = executor.executeAll({ steps: batch, table: ONE_SLOT }, reply);
    if (outcome === "done") return reply.buf.toString("latin1", 0, reply.length);
    if (typeof outcome === "string") throw new Error(`${outcome} ${JSON.stringify(executor.refusal)}`);
    await outcome.loaded;
  }
}

export class TestRun {
  readonly run: LongRun;
  /** The part of the reply that each step has produced. */
  readonly parts: string[] = [];
  outcome: StepOutcome = "more";
  readonly #executor: Pick<SlotExecutor, "beginLong" | "refusal">;
  readonly #reply = new ReplyWriter(testMemory);

  constructor(executor: Pick<SlotExecutor, "beginLong" | "refusal">, parts: Parts | Argv, protocol: Protocol = 2) {
    const { command, argv } = callOf(parts);
    this.run = executor.beginLong(command, argv);
    this.#executor = executor;
    this.#reply.protocol = protocol;
  }

  get isOver(): boolean {
    return this.outcome === "done" || this.outcome === "refused";
  }

  /** Runs one step. If the previous step missed the cache, this first waits until the data is loaded. */
  async step(): Promise<StepOutcome> {
    if (this.outcome === "miss") await this.run.loaded();
    this.#reply.clear();
    this.outcome = this.run.step(this.#reply);
    this.parts.push(this.#reply.buf.toString("latin1", 0, this.#reply.length));
    return this.outcome;
  }

  /** Runs the remaining steps, and returns the whole reply. */
  async finish(): Promise<string> {
    while (!this.isOver) await this.step();
    if (this.outcome === "refused") throw new Error(`refused ${JSON.stringify(this.#executor.refusal)}`);
    return this.parts.join("");
  }
}
