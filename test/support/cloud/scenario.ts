/** The start of each test in test/cloud. With `RELEASE=commit`, the test runs that commit's program instead of today's. */

import { expect, onTestFinished } from "vitest";
import { DEFAULT_DETECTION_MS } from "../../../node/meta/lease-rules.ts";
import { ProgramCopy } from "../../releases/program-copy.ts";
import { ProcessCluster } from "../processes/process-cluster.ts";
import { PIKA } from "../processes/program.ts";
import { Cloud, type CloudOptions } from "./cloud.ts";

export interface ScenarioOptions extends CloudOptions {
  /** The default is 3. They are named `node-0` and so on. */
  readonly nodeCount?: number;
  /** For each start of each node. */
  readonly nodeFlags?: readonly string[];
}

/** For `create` and `putCluster`, whose own detection time is far longer than the product's default. */
export const DEFAULT_FAILOVER = {
  failover: { mode: "Automatic", detectionSeconds: DEFAULT_DETECTION_MS / 1000 },
} as const;

/**
 * Starts a manager and the nodes, and declares nothing yet. Call it inside a test: everything is removed when that test ends.
 * The test reaches a member at its `host`, without limits or cuts.
 */
export async function startInCloud({ nodeCount = 3, nodeFlags = [], ...limits }: ScenarioOptions = {}): Promise<{
  cluster: ProcessCluster;
  cloud: Cloud;
}> {
  const program = await chooseProgram();
  const cloud = await Cloud.create(limits);
  const cluster = new ProcessCluster(undefined, { machines: cloud, program, nodeFlags });
  onTestFinished(() => cluster.remove());
  await cluster.startManager();
  for (let index = 0; index < nodeCount; index++) await cluster.startNode();
  return { cluster, cloud };
}

/** Prints what the running test has measured. Call it before the assertions, so that a failed run shows its figures too. */
export function printFigures(figures: object): void {
  process.stdout.write(`${expect.getState().currentTestName}: ${JSON.stringify(figures)}\n`);
}

async function chooseProgram(): Promise<string> {
  const commit = process.env.RELEASE;
  if (!commit) return PIKA;
  const copy = new ProgramCopy(commit);
  onTestFinished(() => copy.remove());
  await copy.bundle();
  return copy.program;
}
