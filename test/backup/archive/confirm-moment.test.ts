import { expect, test } from "vitest";
import { confirmMoment } from "../../../backup/archive/confirm-moment.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";

async function createArchive() {
  const archive = new ModelArchive();
  await archive.passHour();
  await archive.passHour();
  const { key, timeMs } = await archive.passHour();
  const confirm = () =>
    confirmMoment(archive.store, { folder: archive.folder, timeMs, logKey: key }).then(() => undefined, codeOf);
  return { archive, timeMs, confirm };
}

test("whichever object is missing, confirmMoment succeeds if and only if a restore to that moment does", async () => {
  const { archive, timeMs, confirm } = await createArchive();
  expect(await confirm()).toBeUndefined();
  const outcomes: boolean[] = [];
  for (const [key, bytes] of [...archive.store.objects]) {
    archive.store.objects.delete(key);
    const failure = await archive.expectRestore({ timeMs }).catch(codeOf);
    expect(await confirm(), key).toBe(failure && "ArchiveDamaged");
    outcomes.push(failure === undefined);
    archive.store.objects.set(key, bytes);
  }
  expect(new Set(outcomes)).toEqual(new Set([true, false]));
});

test("confirmMoment reports a truncated part of a base copy as damage", async () => {
  const { archive, confirm } = await createArchive();
  const key = archive.keys(/\/000000$/)[0] as string;
  archive.store.objects.set(key, (archive.store.objects.get(key) as Buffer).subarray(0, -1));
  expect(await confirm()).toBe("ArchiveDamaged");
});
