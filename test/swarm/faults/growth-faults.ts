/** A fault that grows a table fast enough for the manager to forecast a full disk, and checks that forecast. */

import { randomBytes } from "node:crypto";
import { SystemClock } from "../../../node/base/clock.ts";
import { compareForecast } from "../checks/forecasts.ts";
import { UNDISTURBED } from "../checks/promises.ts";
import { askOnce } from "../clients/ask-once.ts";
import { KEY_LETTERS } from "../plan/fields.ts";
import { tableSettings } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";
import { memberOf } from "./process-faults.ts";

const clock = new SystemClock();
/**
 * Four such values a second make 200 kB/s. That rate would fill a disk within the forecast's horizon of 30 minutes, but stays
 * below the smallest quota for five minutes.
 */
const VALUE_BYTES = 50_000;
const WRITE_EVERY_MS = 250;
/** How long to write before polling for a forecast. This is half of the shortest period that a forecast is based on. */
const RISE_MS = 30_000;

async function grow(scene: Scene): Promise<void> {
  const { cluster, step, dice, victim } = scene;
  const table = tableSettings(cluster.setup, step.table);
  const letter = dice.pick(KEY_LETTERS);
  const keys: string[] = [];
  const startMs = clock.monotonicMs();
  const freeBytes = new Map(cluster.nodes.map((node) => [node, cluster.disk(node).availableBytes]));
  let isWriting = true;
  const write = async () => {
    for (; isWriting; await scene.wait(WRITE_EVERY_MS)) {
      // All keys share one hash tag, so that all data goes to the replicas of one slot.
      const key = `${letter}:{growth}:${keys.length}`;
      keys.push(key);
      // Ignore errors here. The regular clients already check for unexpected ones.
      await askOnce(table, ["SET", key, randomBytes(0.75 * VALUE_BYTES).toString("base64")]).catch(() => undefined);
    }
  };
  const writing = write();
  await scene.wait(RISE_MS);
  await scene.expect("forecast", async () => {
    await scene.wait(1000);
    const seconds = (clock.monotonicMs() - startMs) / 1000;
    const rateOf = (node: string) => ((freeBytes.get(node) ?? 0) - cluster.disk(node).availableBytes) / seconds;
    const [node = victim] = cluster.nodes.toSorted((a, b) => rateOf(b) - rateOf(a));
    const { diskForecast, load } = await cluster.manager.node(memberOf(node));
    const measured = { bytesPerSecond: rateOf(node), roomBytes: load?.roomBytes ?? 0 };
    if (diskForecast === undefined) return [`${node} has none, with ${JSON.stringify(measured)}`];
    const { stdout } = await cluster.pika("status");
    const problems = compareForecast(diskForecast, measured).map((problem) => `${node}: ${problem}`);
    if (!stdout.includes(" is full in ")) problems.push(`pika status shows none: ${stdout}`);
    if (problems.length === 0) scene.note(`${node}: ${JSON.stringify({ ...diskForecast, ...measured })}`);
    return problems;
  });
  isWriting = false;
  await writing;
  await scene.expect("deletion", () => askOnce(table, ["DEL", ...keys]).then(() => []));
}

export const GROWTH_FAULTS = {
  grow: { needsCalm: true, promise: () => UNDISTURBED, begin: grow },
} as const satisfies Record<string, Fault>;
