/**
 * Runs seeds. Each step is drawn from those that the model's state allows, so a seed repeats only if its
 * commands end the same way.
 */

import { present } from "../../node/base/assert.ts";
import { Dice } from "../swarm/plan/dice.ts";
import { Violation } from "./invariants.ts";
import { drawSetup, type Setup } from "./setup.ts";
import { Site } from "./site.ts";
import { APPLICATION_STEPS, drawKeys, stopWriter, write } from "./steps/applications.ts";
import { ARCHIVE_STEPS } from "./steps/archive.ts";
import { COPY_STEPS } from "./steps/copies.ts";
import { FOLLOWING_STEPS, finish } from "./steps/following.ts";
import { miscount } from "./steps/miscounts.ts";
import { World } from "./world.ts";

export interface SeedsOptions {
  /** The path of the `pika` executable under test. */
  readonly program: string;
  /** How many seeds run at once. */
  readonly jobs: number;
  /** The timeout for one command. A command that takes longer fails its seed. */
  readonly patienceMs: number;
  readonly onResult?: (result: SeedResult) => void;
}

export interface SeedResult {
  readonly seed: number;
  readonly trace: readonly string[];
  readonly failure: string | undefined;
}

const STEPS = { ...APPLICATION_STEPS, ...FOLLOWING_STEPS, ...COPY_STEPS, ...ARCHIVE_STEPS };
const STEP_COUNT = 12;
/** Up to this many seeds share one cluster. A seed with a backup gets a cluster of its own. */
const BATCH_SEEDS = 40;

const diceFor = (seed: number, purpose: string): Dice => new Dice(seed).fork()(purpose);

/**
 * Draws a seed's multipliers for the step weights.
 * With the same weights in all seeds, long runs of one kind of step would be rare.
 */
function drawEmphasis(seed: number, { hasBackup }: Setup): Readonly<Record<string, number>> {
  if (hasBackup) return Object.fromEntries(Object.keys(FOLLOWING_STEPS).map((name) => [name, 0.25]));
  return diceFor(seed, "emphasis").maybe(
    { stop: 6, resume: 1.5, finish: 0.5, follow: 0.5, "start-writer": 0.15 },
    0.35,
  );
}

export async function playSeeds(seeds: readonly number[], options: SeedsOptions): Promise<SeedResult[]> {
  const results: SeedResult[] = [];
  for (let first = 0; first < seeds.length; first += BATCH_SEEDS)
    results.push(...(await playBatch(seeds.slice(first, first + BATCH_SEEDS), options)));
  return results;
}

/** @param flags the flags of run.ts that selected the program under test, for the command that repeats the seed. */
export function describeResult({ seed, trace, failure }: SeedResult, flags: readonly string[] = []): string {
  const repeat = `To repeat it: make test-long PART=administrator ARGS="${[...flags, seed].join(" ")}"`;
  const lines = failure === undefined ? ["passed", ...trace] : ["FAILED", ...trace, failure, repeat];
  return `seed ${seed}: ${lines.join("\n")}`;
}

async function playBatch(seeds: readonly number[], options: SeedsOptions): Promise<SeedResult[]> {
  const setupOf = (seed: number): Setup => drawSetup(seed, diceFor(seed, "setup"));
  const sharing = seeds.map(setupOf).filter(({ hasBackup }) => !hasBackup);
  const shared = sharing.length > 0 ? await Site.start(options.program, sharing) : undefined;
  const waiting = seeds.values();
  const results: SeedResult[] = [];
  const work = async () => {
    for (const seed of waiting) {
      const setup = setupOf(seed);
      const result = await playSeed({ seed, setup }, setup.hasBackup ? undefined : shared, options);
      options.onResult?.(result);
      results.push(result);
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work)).finally(() => shared?.cluster.remove());
  return results;
}

async function playSeed(
  { seed, setup }: { readonly seed: number; readonly setup: Setup },
  shared: Site | undefined,
  options: SeedsOptions,
): Promise<SeedResult> {
  let world: World | undefined;
  try {
    world = new World(seed, shared ?? (await Site.start(options.program, [setup])), options.patienceMs);
    await play(world, setup);
    return { seed, trace: world.trace, failure: undefined };
  } catch (error) {
    const lines = [error instanceof Violation ? error.message : (error as Error).stack];
    // Check for lost keys after other errors too, because a command that hangs may already have deleted some.
    if (!(error instanceof Violation)) await world?.audit().catch((found: Error) => lines.push(found.message));
    if (world) lines.push("The last command printed:", world.lastOutput.trimEnd().replace(/^/gm, "  | "));
    return { seed, trace: world?.trace ?? [], failure: lines.join("\n") };
  } finally {
    await world?.stop();
    if (shared === undefined) await world?.site.cluster.remove();
  }
}

async function play(world: World, start: Setup): Promise<void> {
  const { seed } = world;
  for (const setup of start.places) {
    const place = await world.addPlace(setup);
    if (setup.data) await write(world, place, drawKeys(diceFor(seed, setup.name), setup.name, setup.data));
  }
  await world.audit();
  const take = async (step: () => Promise<unknown>) => {
    world.beginStep();
    await step();
    await world.audit();
  };
  const emphasis = drawEmphasis(seed, start);
  const stepOf = (name: string) => present(STEPS[name], "a step");
  while (world.step < STEP_COUNT) {
    const dice = diceFor(seed, `step ${world.step}`);
    const name = dice.pickWeighted(Object.keys(STEPS), (one) => (emphasis[one] ?? 1) * stepOf(one).weight(world));
    if (diceFor(seed, `miscount ${world.step}`).chance(0.6)) await miscount(world);
    await take(() => stepOf(name).run(world, dice));
  }
  await take(() => Promise.all(world.places.map((place) => stopWriter(world, place))));
  for (const job of world.running) {
    await miscount(world);
    await take(() => finish(world, job));
  }
}
