import { expect, test } from "vitest";
import { readTable } from "../../../../backup/archive/documents.ts";
import { checkTargetClock, describeMissingUsers } from "../../../../backup/restore/core/notices.ts";
import { ArchiverWorld, FOLDER, ORDERS } from "../../../support/backup/archiver-world.ts";

test("the archive stores only the names of users created by ACL SETUSER, and a restore lists them as not restored", async () => {
  const user = { rules: "on ~secret-prefix:* +get", passwordHashes: ["ab".repeat(32)] };
  const users = [
    { ...user, name: "declared", isDeclared: true },
    { ...user, name: "worker" },
  ] as const;
  const world = await ArchiverWorld.create(1, { ...ORDERS, users });
  world.startArchiver();
  await world.archived();
  expect(describeMissingUsers((await readTable(world.store, FOLDER)) ?? {})).toMatch(/not restored; .*: worker$/);
  expect(Buffer.concat([...world.store.objects.values()]).toString()).not.toMatch(/secret-prefix|abababab/);
  expect(describeMissingUsers({})).toMatch(/not restored; create them again if the table had any/);
});

test("a restore warns if the target's clock differs from the local clock, and then refuses a relative --time", () => {
  expect(checkTargetClock(-4000, { isRelative: true })).toBeUndefined();
  expect(checkTargetClock(3_600_000, { isRelative: false })).toContain("3600 s ahead of this machine's");
  expect(() => checkTargetClock(-60_000, { isRelative: true })).toThrow(/60 s behind .* a relative --time/);
});
