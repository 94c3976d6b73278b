/**
 * The last check of a seed. It stops the cluster gracefully while clients write, and then restores the latest point in the
 * archive. The restored table must contain every acknowledged write.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import { ARCHIVER } from "../../../operator/cli/backup/backup-processes.ts";
import type { Load } from "../clients/load.ts";
import { readSequences } from "../clients/read-sequence.ts";
import { Dice } from "../plan/dice.ts";
import { RESTORED_TABLE, type RestorePlan } from "../plan/plan.ts";
import { tableSettings, withSpec } from "../plan/setup.ts";
import type { Ground } from "./final-checks.ts";

const clock = new SystemClock();

export async function checkLastWrites(
  { plan, cluster, verdict }: Ground,
  load: Load,
  { source, spec }: RestorePlan,
): Promise<void> {
  verdict.stage = "orderly stop";
  const { name } = tableSettings(cluster.setup, source);
  const isArchived = (await cluster.manager.status()).backup?.tables.some((table) => table.name === name);
  if (!isArchived) return verdict.print(`no orderly stop: ${name} is not archived`);
  load.resume();
  const startMs = clock.monotonicMs();
  await verdict.demand("service", () => load.listUnserved(startMs));
  await verdict.demand("archive", async () => {
    const { backup } = await cluster.manager.status();
    const untilMs = backup?.tables.find((table) => table.name === name)?.windows.at(-1)?.untilMs ?? 0;
    return untilMs > clock.wallMs() - 10_000 ? [] : [`the window of ${name} ends at ${untilMs}`];
  });
  const isAtOnce = new Dice(plan.seed).chance(0.5);
  verdict.print(`stopping ${isAtOnce ? "all processes at once" : "by pika down"} under writers`);
  if (isAtOnce) await cluster.end([ARCHIVER, ...cluster.managers, ...cluster.nodes], "SIGTERM");
  await cluster.down();
  load.pause(Object.keys(plan.setup.tables));

  // Read the archive's latest restore point before the restart, because afterwards the archiver catches up from the nodes.
  const { stdout, stderr } = await cluster.pika("restore", "--table", name, "--dry-run");
  const time = /^moment: (\S+)/m.exec(stdout)?.[1];
  if (time === undefined) return verdict.fail("restore", `pika restore --dry-run says: ${stderr}`);
  const acknowledged = load.operations.filter(
    (one) => one.table === source && one.kind === "write" && one.outcome === "done",
  );
  cluster.heal();
  cluster.up();
  await verdict.demand("start", async () =>
    cluster.record?.phase === "ready" ? cluster.listUnrest() : ["pika up is not ready"],
  );
  const setup = withSpec(cluster.setup, RESTORED_TABLE, { ...spec, restore: { table: name, time } });
  const applied = await cluster.apply(setup, { recreated: tableSettings(setup, RESTORED_TABLE).name });
  if (applied.code !== 0) return verdict.fail("restore", `pika apply exits with ${applied.code}: ${applied.stderr}`);
  const sequences = plan.sequences
    .filter(({ table }) => table === source)
    .map((one) => ({ ...one, table: RESTORED_TABLE, isRestored: true as const }));
  const restored = await readSequences(sequences, setup, verdict);
  const kept = new Set([...restored.values()].flat());
  const missing = acknowledged.filter(({ value }) => !kept.has(value));
  verdict.print(`  ${acknowledged.length} writes were acknowledged before the stop`);
  verdict.fail(
    "restore",
    ...missing.map(({ key, value }) => `the archive up to ${time} lacks the acknowledged ${value} of ${key}`),
  );
}
