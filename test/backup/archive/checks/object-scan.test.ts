import { expect, test } from "vitest";
import { readNewestLog } from "../../../../backup/archive/catalog.ts";
import { type ScanStep, scanObjects } from "../../../../backup/archive/checks/object-scan.ts";
import { prune } from "../../../../backup/archive/prune.ts";
import { verifyTable } from "../../../../backup/archive/verify-table.ts";
import { present } from "../../../../node/base/assert.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { CountingStore } from "../../../support/backup/counting-store.ts";
import { drawSome, ModelArchive } from "../../../support/backup/model-archive.ts";
import { seeds } from "../../../support/random-budget.ts";

/** Scans the whole archive. The scan is stopped and resumed every `stepCount` steps, as if the archiver had restarted. */
async function scan({ store, table, folder }: ModelArchive, stepCount = Number.POSITIVE_INFINITY) {
  const counting = new CountingStore(store);
  const newest = present((await readNewestLog(store, folder)).log, "a log object");
  const options = { table, folder, lastKey: newest.key, promised: () => newest.header.windows };
  const steps: ScanStep[] = [];
  for (let length = -1; length < steps.length;) {
    length = steps.length;
    for await (const step of scanObjects(counting, { ...options, after: steps.at(-1)?.key ?? "" })) {
      if (steps.push(step) - length >= stepCount) break;
    }
  }
  return { steps, suspicions: steps.flatMap(({ suspicion }) => suspicion ?? []), counts: counting.takeCounts() };
}

function verify({ store, table, folder }: ModelArchive, onlyBodiesOf?: Set<string>) {
  return verifyTable(store, { table, folder, backups: [], onRead: () => {}, ...(onlyBodiesOf && { onlyBodiesOf }) });
}

/** This seed deletes the empty log object that ends a window. */
const WINDOW_END_SEED = 271_080_003;

test.each([...seeds({ first: 1, count: 3 }), WINDOW_END_SEED])(
  "scanObjects flags all damage that makes a moment unrestorable, so only flagged objects need verifying (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const archive = new ModelArchive();
    await archive.passHour();
    for (let step = 0; step < 100; step++) await archive.takeRandomStep(random);
    await archive.passHour();
    expect((await scan(archive)).suspicions.filter(({ isCertain }) => isCertain)).toEqual([]);
    for (const key of drawSome(random, archive.keys(/base|log/).slice(0, -1), 5)) {
      const bytes = archive.store.objects.get(key) as Buffer;
      if (random.nextBelow(2) === 0) archive.store.objects.delete(key);
      else archive.damage(key, -3);
      const { lost } = await verify(archive);
      const { suspicions } = await scan(archive, seed % 2 === 0 ? 9 : undefined);
      if (lost.length > 0) expect(suspicions, key).not.toEqual([]);
      expect((await verify(archive, new Set(suspicions.map((one) => one.key)))).lost, key).toEqual(lost);
      archive.store.objects.set(key, bytes);
    }
  },
);

test("scanObjects skips most empty log objects of an idle table, and still detects a missing object that had entries", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const passIdle = async () => {
    for (let count = 0; count < 200; count++) await archive.catchUp(archive.first);
  };
  await passIdle();
  const { key } = await archive.passHour();
  await passIdle();
  const { suspicions, counts } = await scan(archive);
  expect(suspicions).toEqual([]);
  expect(counts.get).toBeLessThan(50);
  archive.store.objects.delete(key);
  expect((await scan(archive)).suspicions).toMatchObject([{ problem: expect.stringContaining("entry 2 of slot 0") }]);
});

test.each([/\/000000$/, /log\/.*/])(
  "scanObjects does not flag objects that retention deletes during the scan, at a read of %s",
  async (pattern) => {
    const archive = new ModelArchive();
    const { store, table, folder } = archive;
    for (let hour = 0; hour < 12; hour++) await archive.passHour({ copies: hour % 3 === 0 });
    const { key: lastKey, timeMs } = await archive.passHour();
    const trigger = archive.keys(pattern)[1];
    store.before = async (operation, key) => {
      if (operation !== "get" || key !== trigger) return;
      store.before = () => undefined;
      await archive.clip(timeMs);
      const sets = { heldNames: new Set<string>(), archivedFolders: new Set([folder]) };
      await prune(store, { clusterId: table.clusterId, horizonMs: timeMs, nowMs: timeMs, ...sets });
    };
    const promised = () => archive.first.log.windows;
    const steps = await Array.fromAsync(scanObjects(store, { table, folder, lastKey, promised, after: "" }));
    expect([store.objects.has(trigger as string), steps.filter(({ suspicion }) => suspicion)]).toEqual([false, []]);
  },
);
