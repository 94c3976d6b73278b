/** Drives a LongRun step by step and collects its reply; and executes the same command in one go, to compare with. */

import { Argv } from "../../../node/base/argv.ts";
import { CommandRegistry, dataCommands } from "../../../node/commands/registry.ts";
import { type Protocol, ReplyWriter } from "../../../node/resp/reply.ts";
import type { LongRun, Outcome, SlotExecutor, StepOutcome } from "../../../node/shard/executor.ts";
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

/** The arguments of `count` elements. */
export function elements(count: number, make: (index: number) => Parts): Parts {
  return Array.from({ length: count }, (_, index) => make(index)).flat();
}

/** A text in which no two pages are alike. */
export function longText(sizeBytes: number, mark = "t"): string {
  return elements(Math.ceil(sizeBytes / 500), (i) => [`${i}`.padEnd(500, mark)])
    .join("")
    .slice(0, sizeBytes);
}

export function outcomeOf(executor: SlotExecutor, parts: Parts): Outcome {
  const { command, argv } = callOf(parts);
  return executor.execute(command, argv, new ReplyWriter(testMemory));
}

/** The reply of the command within an EXEC, where nothing runs in steps. */
export async function runWhole(executor: SlotExecutor, parts: Parts | Argv, protocol: Protocol = 2): Promise<string> {
  const reply = new ReplyWriter(testMemory);
  reply.protocol = protocol;
  const batch = [callOf(parts)];
  for (;;) {
    const outcome = executor.executeAll(batch, reply, ONE_SLOT);
    if (outcome === "done") return reply.buf.toString("latin1", 0, reply.length);
    if (outcome !== "miss") throw new Error(`${outcome} ${JSON.stringify(executor.refusal)}`);
    await executor.loaded();
  }
}

export class TestRun {
  readonly run: LongRun;
  /** What each step appended. */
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

  /** Makes one step, once what the step before has missed is there. */
  async step(): Promise<StepOutcome> {
    if (this.outcome === "miss") await this.run.loaded();
    this.#reply.clear();
    this.outcome = this.run.step(this.#reply);
    this.parts.push(this.#reply.buf.toString("latin1", 0, this.#reply.length));
    return this.outcome;
  }

  /** Steps to the end and answers the whole reply. */
  async finish(): Promise<string> {
    while (!this.isOver) await this.step();
    if (this.outcome === "refused") throw new Error(`refused ${JSON.stringify(this.#executor.refusal)}`);
    return this.parts.join("");
  }
}
