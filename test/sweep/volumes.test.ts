/**
 * Replaces volumes, and reverts a replacement, while every operator crashes at its first or second write.
 * Each phase must end in the same state as without crashes. `make test-long PART=kill-sweep` runs this test.
 */

import { beforeAll, describe, expect, test } from "vitest";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { useLastingGround } from "../kube/ground/ground-hooks.ts";
import { deathsAt } from "./deaths.ts";
import { type PhaseRecord, recordScenario, runWithDeaths } from "./run.ts";
import { REPLACEMENT } from "./scenarios.ts";

const TIMEOUT_MS = 20 * 60_000;

describe.runIf(hasControlPlane())("a replacement of volumes", () => {
  const ground = useLastingGround();
  let records: readonly PhaseRecord[];
  beforeAll(async () => {
    records = await recordScenario(ground, REPLACEMENT);
  }, TIMEOUT_MS);

  test.concurrent.for(["before", "after"])(
    "reaches the same final state if the operator is killed %s each of its API writes",
    { timeout: TIMEOUT_MS },
    async (moment) => {
      // List each write twice, because a run with crashes may repeat a write more often than the recorded run did.
      const deathsOf = (writes: readonly string[]) =>
        deathsAt([...writes, ...writes]).filter(({ when }) => when === moment);
      const deaths = new Map(records.slice(1).map(({ phase, writes }) => [phase, deathsOf(writes)]));
      for (const [phase, { missed, faults }] of await runWithDeaths(ground, records, deaths)) {
        const killCount = (deaths.get(phase)?.length ?? 0) - missed.length;
        process.stdout.write(`${phase.name}: ${killCount} kills ${moment} a write, ${faults.length} faults\n`);
        expect(faults, phase.name).toEqual([]);
        // Writes to PikaTables and PodDisruptionBudgets may be missing.
        // They reflect transient states, which a run may never observe.
        const unsent = missed.filter(
          ({ write, occurrence }) => occurrence === 1 && !/pikatables|apply poddisruption/.test(write),
        );
        expect(unsent, phase.name).toEqual([]);
      }
    },
  );
});
