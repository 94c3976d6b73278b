/**
 * The shared setup of the tests in test/cloud. With `RELEASE=commit`, they run that commit's program and not the working tree's.
 */

import { readdirSync } from "node:fs";
import { expect, onTestFinished } from "vitest";
import { DEFAULT_DETECTION_MS } from "../../../node/meta/lease-rules.ts";
import { parsePositive } from "../../bench/harness/flags.ts";
import { ProgramCopy } from "../../releases/program-copy.ts";
import { ProcessCluster } from "../processes/process-cluster.ts";
import { PIKA } from "../processes/program.ts";
import { Cloud, type CloudOptions } from "./cloud.ts";
import { runTool } from "./tools.ts";

export interface ScenarioOptions extends CloudOptions {
  /** The number of nodes, which are named `node-0`, `node-1` and so on. Defaults to 3. */
  readonly nodeCount?: number;
  /** Extra command-line flags for every start of every node. */
  readonly nodeFlags?: readonly string[];
  /** The commit whose program runs. Defaults to the variable `RELEASE`, and without that to the working tree. */
  readonly release?: string | undefined;
  /** A directory with the data of a stopped cluster: `metadata`, and a folder for each node. The members start on a copy. */
  readonly copyOf?: string | undefined;
}

export interface Scenario {
  readonly cluster: ProcessCluster;
  readonly cloud: Cloud;
}

/** The product's default failover settings. Without them, `create` and `putCluster` set a far longer detection time. */
export const DEFAULT_FAILOVER = {
  failover: { mode: "Automatic", detectionSeconds: DEFAULT_DETECTION_MS / 1000 },
} as const;

/**
 * Starts a manager and the nodes, but creates no table. Call it inside a test, because it cleans up when that test ends.
 * The test reaches each member at its `host`, unaffected by link limits and partitions.
 */
export async function startInCloud(options: ScenarioOptions = {}): Promise<Scenario> {
  const { nodeCount = 3, nodeFlags = [], release = process.env.RELEASE, copyOf, ...limits } = options;
  const program = await chooseProgram(release);
  const cloud = await Cloud.create(limits);
  const cluster = new ProcessCluster(undefined, { machines: cloud, program, nodeFlags });
  onTestFinished(() => cluster.remove());
  if (copyOf !== undefined) await copyData(copyOf, { cluster, cloud });
  await cluster.startManager();
  for (let index = 0; index < nodeCount; index++) await cluster.startNode();
  return { cluster, cloud };
}

/** Multiplies a number of keys or seconds by the environment variable `SCALE`. A small scale is good only for a smoke test. */
export function scaled(count: number): number {
  return Math.ceil(count * parsePositive("scale", process.env.SCALE || "1"));
}

/** Prints the running test's measurements. Call it before the assertions, so that a failed run prints them too. */
export function printFigures(figures: object): void {
  process.stdout.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);
}

async function copyData(source: string, { cluster, cloud }: Scenario): Promise<void> {
  for (const name of readdirSync(source)) {
    if (name !== "metadata") await cloud.place(name, cluster.dataOf(name));
    await runTool(["cp", "-a", `${source}/${name}/.`, `${cluster.dataOf(name)}/`]);
  }
}

async function chooseProgram(commit: string | undefined): Promise<string> {
  if (!commit) return PIKA;
  const copy = new ProgramCopy(commit);
  onTestFinished(() => copy.remove());
  await copy.bundle();
  return copy.program;
}
