import { expect, test } from "vitest";
import { readNewestLog } from "../../../backup/archive/catalog.ts";
import { covers } from "../../../backup/archive/core/spans.ts";
import { packLog, unpackLog } from "../../../backup/archive/objects.ts";
import { prune } from "../../../backup/archive/prune.ts";
import { verifyTable } from "../../../backup/archive/verify-table.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { Prng } from "../../../node/base/prng.ts";
import { drawSome, ModelArchive } from "../../support/backup/model-archive.ts";
import { seeds } from "../../support/random-budget.ts";

function verify({ store, table, folder }: ModelArchive) {
  return verifyTable(store, { table, folder, backups: [], onRead: () => {} });
}

test.each(seeds({ first: 1, count: 10 }))(
  "whatever is damaged, verification reports a moment as restorable if and only if restoring it works (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    const archive = new ModelArchive();
    await archive.passHour();
    for (let step = 0; step < 100; step++) await archive.takeRandomStep(random);
    const windows = (await readNewestLog(archive.store, archive.folder)).log?.header.windows ?? [];
    expect(await verify(archive)).toMatchObject({ restorable: windows, lost: [], problems: [] });
    const damaged = drawSome(random, archive.keys(/base|log/), 3);
    archive.store.objects.delete(damaged.pop() as string);
    for (const key of damaged) archive.damage(key, random.nextBelow(2) === 0 ? 0 : -3);
    const { restorable, lost, problems } = await verify(archive);
    // Verification skips the parts of a base copy whose done.json is unreadable, so it may not report damaged parts.
    const named = damaged.filter((key) => /log|done/.test(key));
    expect(problems.map(({ key }) => key)).toEqual(expect.arrayContaining(named));
    for (const timeMs of [restorable, lost].flatMap((spans) => drawSome(random, archive.momentsIn(spans), 6))) {
      const outcome = await archive.expectRestore({ timeMs }).catch((error: unknown) => codeOf(error) ?? error);
      expect(outcome, `at ${timeMs}`).toBe(covers(restorable, timeMs) ? undefined : "ArchiveDamaged");
    }
  },
);

test("verification reports a missing done.json, even if an older base copy keeps every moment restorable", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour({ copies: true });
  const key = archive.keys(/done/).at(-1) as string;
  archive.store.objects.delete(key);
  expect(await verify(archive)).toMatchObject({ lost: [], problems: [{ key, problem: "it is missing" }] });
});

test("verification detects objects that have valid checksums but the wrong contents", async () => {
  const archive = new ModelArchive();
  await archive.passHour();
  const { key } = await archive.passHour();
  const { header, runs } = await unpackLog({ key, bytes: archive.store.objects.get(key) as Buffer });
  await archive.store.put(key, await packLog(header, Buffer.concat(runs.toReversed())));
  const [first = "", second = ""] = archive.keys(/\/000000$/);
  await archive.store.put(first, archive.store.objects.get(second) as Buffer);
  expect((await verify(archive)).problems).toEqual([
    { key: first, problem: "it is another part, or belongs to another base copy" },
    { key, problem: "entry 2 of slot 0 does not follow the one before it" },
  ]);
});

test.each([/\/000000$/, /log\/.*/])(
  "verification does not report objects that retention deletes while it runs, at a read of %s",
  async (pattern) => {
    const archive = new ModelArchive();
    for (let hour = 0; hour < 12; hour++) await archive.passHour({ copies: hour % 3 === 0 });
    const { timeMs } = await archive.passHour();
    const trigger = archive.keys(pattern).at(-4);
    archive.store.before = async (operation, key) => {
      if (operation !== "get" || key !== trigger) return;
      archive.store.before = () => undefined;
      await archive.clip(timeMs);
      const sets = { heldNames: new Set<string>(), archivedFolders: new Set([archive.folder]) };
      await prune(archive.store, { clusterId: archive.table.clusterId, horizonMs: timeMs, nowMs: timeMs, ...sets });
    };
    expect(await verify(archive)).toMatchObject({
      restorable: [{ fromMs: timeMs, untilMs: timeMs }],
      lost: [],
      problems: [],
    });
  },
);
