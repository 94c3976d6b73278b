/** Runs one seed. This module replaces node:net, `setImmediate` and `Math.random` globally, so it needs a process of its own. */

import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import { messageOf } from "../../../node/base/errors.ts";
import { Cluster, type Shape } from "./cluster.ts";
import { ConsistentCluster } from "./consistent/cluster.ts";
import { chooseConsistentScenario, FAMILY } from "./consistent/scenarios.ts";
import { type LargeRun, setLargeStage } from "./large/story.ts";
import { chooseScenario } from "./scenarios.ts";
import { chooseSynchronousScenario, SYNCHRONOUS } from "./synchronous/scenarios.ts";
import { type Figure, SimulatedWorld } from "./world.ts";

export interface SeedResult {
  readonly seed: number;
  /** Why the seed failed, as `<name of the check>: <details>`. Undefined if the seed passed. */
  readonly failure: string | undefined;
  readonly trace: number;
  readonly counts: Readonly<Record<string, number>>;
  readonly figures: readonly Figure[];
  readonly virtualMs: number;
  readonly cpuMs: number;
}

/**
 * Selects the seeds that run the warming story. That story costs several times a storm's CPU, so it replaces one storm in twenty.
 */
const WARMING = { every: 44, remainder: 41 };

export interface SeedOptions {
  readonly story: string | LargeRun | undefined;
  /** Overrides the cluster settings that the seed chooses for a story of scenarios.ts. */
  readonly shape: Partial<Shape> | undefined;
  readonly print: ((line: string) => void) | undefined;
}

const realSetImmediate = setImmediate;
const memory = process.memoryUsage();

/** Replaces `AbortSignal.any`. The original never frees a combined signal that has a listener, which would leak the whole run. */
function combineSignals(signals: Iterable<AbortSignal>): AbortSignal {
  const combined = new AbortController();
  for (const signal of signals) {
    if (signal.aborted) combined.abort(signal.reason);
    else signal.addEventListener("abort", () => combined.abort(signal.reason));
  }
  return combined.signal;
}

async function setStage(
  world: SimulatedWorld,
  seed: number,
  { story, shape: wanted }: SeedOptions,
): Promise<{ cluster: Cluster; name: string; play: () => Promise<void> }> {
  if (typeof story === "object") return setLargeStage(world, story);
  // Import these stories lazily, because only they need the client port, whose modules take long to load.
  if (story === "cuts") return (await import("./cuts/stories.ts")).setCutStage(world, seed);
  if (story?.startsWith("receipts"))
    return (await import("./receipts/scenarios.ts")).setReceiptStage(world, seed, story);
  if (story === "ordered") return (await import("./ordered/story.ts")).setOrderedStage(world, seed);
  if (story === "approximate") return (await import("./warming/approximate-story.ts")).setApproximateStage(world, seed);
  if (story === "stubs") return (await import("./warming/stub-story.ts")).setStubStage(world, seed);
  if (story === "warming" || (story === undefined && seed % WARMING.every === WARMING.remainder)) {
    const { setWarmingStage } = await import("./warming/story.ts");
    return setWarmingStage(world, story === undefined ? Math.floor(seed / WARMING.every) : seed);
  }
  if (story?.startsWith(FAMILY)) {
    const { shape, name, play } = chooseConsistentScenario(world, seed, story);
    const cluster = new ConsistentCluster(world, shape);
    return { cluster, name, play: () => play(cluster) };
  }
  if (story?.startsWith(SYNCHRONOUS)) {
    const { shape, name, play } = chooseSynchronousScenario(world, seed, story);
    const cluster = new Cluster(world, shape);
    return { cluster, name, play: () => play(cluster) };
  }
  const { shape, play } = chooseScenario(world, seed, story);
  const cluster = new Cluster(world, { ...shape, ...wanted });
  return { cluster, name: play.name, play: () => play(cluster, seed) };
}

export async function runSeed(seed: number, options: SeedOptions): Promise<SeedResult> {
  const { print } = options;
  const before = process.cpuUsage();
  const world = new SimulatedWorld(seed, print);
  const { cluster, name, play } = await setStage(world, seed, options);
  const fail = (error: unknown) => {
    print?.(String((error as Error).stack));
    world.fail(messageOf(error));
  };
  const soon = (callback: (...args: unknown[]) => void, ...args: unknown[]) => {
    const run = args.length === 0 ? callback : () => callback(...args);
    return world.current ? world.current.soon(run) : world.clock.after(0, run);
  };
  Object.assign(globalThis, { setImmediate: soon });
  Object.assign(net, { connect: cluster.network.connect, createServer: cluster.network.createServer });
  Object.assign(process, { memoryUsage: () => memory });
  AbortSignal.any = combineSignals;
  Math.random = () => world.random.nextFloat();
  syncBuiltinESMExports();
  process.on("unhandledRejection", fail);
  world.note(name, cluster.shape);
  await cluster.start().then(play).catch(fail);
  if (world.failure !== undefined && cluster instanceof ConsistentCluster) cluster.noteReplicas();
  // Node.js reports unhandled rejections only when the real event loop runs, so let it run once.
  await new Promise((resolve) => realSetImmediate(resolve));
  process.off("unhandledRejection", fail);
  const { user, system } = process.cpuUsage(before);
  const { failure, trace, counts, figures, nowMs } = world;
  return { seed, failure, trace, counts, figures, virtualMs: nowMs, cpuMs: (user + system) / 1000 };
}
