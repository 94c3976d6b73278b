/** Measures stalls in CPU time of a node's main thread, so other load on the machine hardly matters. */

import { readFileSync } from "node:fs";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import type { ClusterNode } from "./bench-cluster.ts";

const clock = new SystemClock({ keepsAlive: true });
/** A node counts as idle once its main thread has used less than this share of a core. */
const IDLE_SHARE = 0.15;
const IDLE_MS = 300;

export function cpuMsOf({ pid }: Pick<ClusterNode, "pid">): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "latin1").split(" ")[0]) / 1e6;
}

export async function untilIdle(nodes: readonly Pick<ClusterNode, "pid">[]): Promise<void> {
  for (let isIdle = false; !isIdle;) {
    const before = nodes.map(cpuMsOf);
    await delay(clock, IDLE_MS);
    isIdle = nodes.every((node, i) => cpuMsOf(node) - (before[i] as number) < IDLE_SHARE * IDLE_MS);
  }
}

export async function longestStallMs(node: ClusterNode, signal: AbortSignal): Promise<number> {
  const client = await RespClient.connect(node.port);
  let longestMs = 0;
  for (let lastMs = cpuMsOf(node); !signal.aborted; await delay(clock, 4)) {
    await client.ask("PING");
    const nowMs = cpuMsOf(node);
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  }
  client.close();
  return longestMs;
}
