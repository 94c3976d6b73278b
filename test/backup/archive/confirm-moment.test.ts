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

test("confirms a moment exactly if a restore reaches it, whichever object is missing", async () => {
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

test("refuses a part that was cut short", async () => {
  const { archive, confirm } = await createArchive();
  const key = archive.keys(/\/000000$/)[0] as string;
  archive.store.objects.set(key, (archive.store.objects.get(key) as Buffer).subarray(0, -1));
  expect(await confirm()).toBe("ArchiveDamaged");
});
