/** The start of each test in test/cloud. With `RELEASE=commit`, the test runs that commit's program instead of today's. */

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
  /** The default is 3. They are named `node-0` and so on. */
  readonly nodeCount?: number;
  /** For each start of each node. */
  readonly nodeFlags?: readonly string[];
  /** The commit whose program runs. The default is `RELEASE`, or else today's program. */
  readonly release?: string | undefined;
  /** A directory with the data of a stopped cluster: `metadata`, and a folder for each node. The members start on a copy. */
  readonly copyOf?: string | undefined;
}

export interface Scenario {
  readonly cluster: ProcessCluster;
  readonly cloud: Cloud;
}

/** For `create` and `putCluster`, whose own detection time is far longer than the product's default. */
export const DEFAULT_FAILOVER = {
  failover: { mode: "Automatic", detectionSeconds: DEFAULT_DETECTION_MS / 1000 },
} as const;

/**
 * Starts a manager and the nodes, and declares nothing yet. Call it inside a test: everything is removed when that test ends.
 * The test reaches a member at its `host`, without limits or cuts.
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

/** Multiplies a count of keys or seconds by the variable `SCALE`. A small one only shows that a scenario runs. */
export function scaled(count: number): number {
  return Math.ceil(count * parsePositive("scale", process.env.SCALE || "1"));
}

/** Prints what the running test has measured. Call it before the assertions, so that a failed run shows its figures too. */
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
