/**
 * Faults that make a table read-only under load and then kill its nodes. The table must lose no write, and must acknowledge no
 * write that is sent after it became read-only.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import { INTERRUPTED, whenNodeFails } from "../checks/promises.ts";
import { applyEdit } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";
import { kill } from "./process-faults.ts";

const clock = new SystemClock();
/** For each step, the time at which `pika apply --wait` confirmed that the table is read-only. */
const enforcedMs = new WeakMap<Scene, number>();

async function enforce(scene: Scene): Promise<void> {
  const { cluster, step, fail } = scene;
  const setup = applyEdit(cluster.setup, { table: step.table, path: "readOnly", value: true });
  const { code, stderr } = await cluster.apply(setup, { isTemporary: true });
  if (code === 0) enforcedMs.set(scene, clock.monotonicMs());
  else fail("apply", `pika apply exits with ${code}: ${stderr}`);
}

function listLateWrites(scene: Scene, outcome: "done" | "refused") {
  const sinceMs = enforcedMs.get(scene) ?? Number.POSITIVE_INFINITY;
  return scene.load.operations.filter(
    (one) => one.table === scene.step.table && one.kind === "write" && one.outcome === outcome && one.sentMs > sinceMs,
  );
}

async function lift(scene: Scene): Promise<void> {
  const { cluster, fail, expect } = scene;
  await expect("rest", () => cluster.listUnrest());
  await scene.wait(scene.step.delayMs);
  for (const { key, value, node } of listLateWrites(scene, "done"))
    fail("read-only", `node ${node} acknowledged the write of ${value} on ${key}`);
  const { code, stderr } = await cluster.apply(cluster.setup);
  if (code !== 0) fail("apply", `pika apply exits with ${code}: ${stderr}`);
}

const COMMON = {
  errors: ["READONLY"],
  // A node gives no tickets to the writes of a read-only table.
  hidesOutcomes: "target",
  end: lift,
} as const;

export const READ_ONLY_FAULTS = {
  "read-only-kill": {
    ...COMMON,
    promise: (situation) => (situation.isTarget ? INTERRUPTED : whenNodeFails(situation)),
    async begin(scene) {
      await enforce(scene);
      await kill(scene, scene.victim);
    },
  },
  /** All processes are killed, and the nodes return without a manager. */
  "read-only-restart": {
    ...COMMON,
    promise: () => INTERRUPTED,
    async begin(scene) {
      const { cluster, expect } = scene;
      await enforce(scene);
      await kill(scene, ...cluster.nodes, ...cluster.control);
      const killedMs = clock.monotonicMs();
      cluster.switchOn(cluster.nodes);
      if (!enforcedMs.has(scene)) return;
      await expect("refusal without a manager", () =>
        listLateWrites(scene, "refused").some(({ sentMs, error }) => sentMs > killedMs && error?.includes("READONLY"))
          ? []
          : ["no write has got READONLY since the restart"],
      );
    },
  },
} as const satisfies Record<string, Fault>;
