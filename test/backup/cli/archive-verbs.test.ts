/** `pika backup list` and `pika backup verify` on an archive in a directory. */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { listBackups } from "../../../backup/cli/list-backups.ts";
import { verifyBackups } from "../../../backup/cli/verify-backups.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { TableBackup } from "../../../node/meta/api/backup-api.ts";
import { firstKeysOf } from "../../../node/meta/tables/split-keys.ts";
import type { VerifyQuery } from "../../../operator/cli/backup/backup-verbs.ts";
import { Output } from "../../../operator/cli/output.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

/**
 * Runs a CLI command on a copy of the archive in a temporary directory.
 * In the returned text, the directory, ids and folder names are shortened.
 */
async function runVerb(
  verb: typeof listBackups | typeof verifyBackups,
  archive: ModelArchive,
  { promised, ...query }: Partial<VerifyQuery> & { promised?: TableBackup[] } = {},
) {
  const directory = makeFolder();
  for (const [key, bytes] of archive.store.objects) {
    mkdirSync(dirname(join(directory, key)), { recursive: true });
    writeFileSync(join(directory, key), bytes);
  }
  let text = "";
  const output = new Output({ isTty: false, columns: 200, write: (more) => (text += more) });
  const location = { url: `file://${directory}`, endpoint: "", region: "", caFile: "" };
  const backup = { health: "healthy" as const, url: location.url, archiverCount: 1, tables: promised ?? [], notes: [] };
  const readStatus = async () => ({ clusterId: archive.table.clusterId, backup });
  const result = await verb({ location, isJson: false, readStatus, ...query }, { clock: new VirtualClock(), output });
  const short = text
    .replaceAll(directory, "/archive")
    .replaceAll("c".repeat(32), "C")
    .replaceAll("-0000000000000000", "");
  return { result, text: short.replace(/\([\d.]+ (Ki)?B\)/, "(…)") };
}

/**
 * Builds an archive with four hours of the table `orders`, and an empty table `users`.
 * `orders` gets its second base copy in the last hour.
 */
async function fourHours() {
  const archive = new ModelArchive();
  new ModelArchive({ id: 2, name: "users" }, archive.store);
  await archive.passHour();
  const { key } = await archive.passHour();
  await archive.passHour();
  await archive.nameBackup("nightly");
  await archive.passHour({ copies: true });
  return { archive, secondKey: key };
}

test("verify uses the cluster's status to detect that the newest log objects or a whole table are missing", async () => {
  const { archive } = await fourHours();
  const { key } = await archive.passHour();
  const promised = [{ id: archive.table.id, name: "orders", windows: [...archive.first.log.windows] }];
  expect((await runVerb(verifyBackups, archive, { promised })).result).toBe("intact");
  archive.store.objects.delete(key);
  expect(await runVerb(verifyBackups, archive, { promised })).toEqual({
    result: "damaged",
    text: expect.stringMatching(/log\/: the newest log objects are missing.*NOT restorable: 2026-01-01T04:00/s),
  });
  expect(await runVerb(verifyBackups, archive, { readStatus: undefined })).toEqual({
    result: "unknown",
    text: expect.stringContaining(
      "Not checked: whether the newest log objects are missing, because no cluster was asked",
    ),
  });
  for (const one of archive.keys(/./)) archive.store.objects.delete(one);
  expect((await runVerb(verifyBackups, archive, { promised })).text).toContain("has archived the table orders");
});

test("list shows each window of each table, and the named backups", async () => {
  const { archive } = await fourHours();
  archive.loseLog(archive.first, 0);
  await archive.passHour();
  const { text } = await runVerb(listBackups, archive);
  expect(
    text
      .replaceAll(/\.\d{3}Z/g, "")
      .replaceAll(/\d+ B/g, "N")
      .replaceAll(/ +/g, " ")
      .split("\n"),
  ).toEqual([
    "Cluster C",
    "TABLE ID SLOTS RESTORABLE FROM UNTIL LAST BASE COPY DATA STORED LOG SINCE",
    "orders 1 2 2026-01-01T01:00:00 2026-01-01T04:00:00 2026-01-01T04:00:00 N N N",
    " 2026-01-01T05:00:00 2026-01-01T05:00:00",
    "users 2 2 - - - - - N",
    "",
    "BACKUP TIME STORED TABLES",
    "nightly 2026-01-01T03:00:00 1 KiB orders",
    "",
  ]);
});

test("list warns if the newest log object is damaged, in both text and JSON output", async () => {
  const { archive } = await fourHours();
  archive.damage(archive.keys(/log/).at(-1) as string, 0);
  expect((await runVerb(listBackups, archive)).text).toContain("Warning: cannot read C/1/log/");
  const { text } = await runVerb(listBackups, archive, { table: "orders", isJson: true });
  const windows = [{ from: expect.stringContaining("T01:00"), until: expect.stringContaining("T03:00") }];
  expect(JSON.parse(text)).toMatchObject({
    url: "file:///archive",
    clusters: [
      { clusterId: "C", tables: [{ name: "orders", windows }], backups: [{ name: "nightly", tables: ["orders"] }] },
    ],
    problems: [{ problem: "it is not an object of a Pika archive" }],
  });
});

test("list and verify show ranges and ordered keys, and JSON has every split key", async () => {
  const splitKeys = Array.from({ length: 22 }, (_, i) => `k${i + 10}`);
  const bounds = [{ fromMs: 0, firstKeys: firstKeysOf(splitKeys).reverse() }];
  const archive = new ModelArchive({ slots: 23, distribution: "Range", orderedKeys: true, bounds });
  new ModelArchive({ id: 2, name: "users", orderedKeys: true }, archive.store);
  await archive.passHour();
  for (const verb of [listBackups, verifyBackups]) {
    const { result, text } = await runVerb(verb, archive);
    expect(result).not.toBe(false);
    expect(text).toMatch(
      /orders.*distribution Range, split keys "k10", "k11", .* "k29" and 2 more\n.*users.*distribution Hash, ordered keys\n/s,
    );
    const json = JSON.parse((await runVerb(verb, archive, { isJson: true })).text);
    expect((json.clusters?.[0] ?? json).tables).toMatchObject([
      { distribution: "Range", orderedKeys: true, splitKeys },
      { distribution: "Hash", orderedKeys: true },
    ]);
  }
});

test("verify does not call an archive intact whose end no cluster has confirmed", async () => {
  const { archive } = await fourHours();
  const orders = { id: archive.table.id, name: "orders", windows: [...archive.first.log.windows] };
  const expectUnknown = async (query: Parameters<typeof runVerb>[2], reason: string) => {
    const { result, text } = await runVerb(verifyBackups, archive, query);
    expect([result, text]).toEqual(["unknown", expect.stringContaining(reason)]);
    expect(text).not.toContain("is intact");
    const json = JSON.parse((await runVerb(verifyBackups, archive, { ...query, isJson: true })).text);
    expect(json).toMatchObject({ isIntact: null, isEndChecked: false, notChecked: [expect.stringContaining(reason)] });
  };
  await expectUnknown({ readStatus: undefined }, "no cluster was asked");
  await expectUnknown({ readStatus: () => Promise.reject(new OperatingError("Down", "no answer")) }, "no answer");
  await expectUnknown({ promised: [{ ...orders, windows: [] }] }, "has not reported a window of table orders");
  await new ModelArchive({ clusterId: "d".repeat(32) }, archive.store).passHour();
  await expectUnknown({ promised: [orders] }, "also has the cluster ddd");
  const own = await runVerb(verifyBackups, archive, { promised: [orders], clusterId: archive.table.clusterId });
  expect(own.result).toBe("intact");
});

test("verify passes an intact archive", async () => {
  const { archive } = await fourHours();
  const promised = [{ id: archive.table.id, name: "orders", windows: [...archive.first.log.windows] }];
  const { result, text } = await runVerb(verifyBackups, archive, { promised });
  expect(result).toBe("intact");
  expect(text.replaceAll(/:00:00\.\d{3}Z/g, "").split("\n")).toEqual([
    "Table orders (cluster C, id 1): intact",
    "  restorable: 2026-01-01T01 to 2026-01-01T04",
    "  backup nightly (2026-01-01T03): restorable",
    "Table users (cluster C, id 2): intact",
    "  restorable: no moment",
    "  no longer archived, so the cluster cannot confirm the last moment",
    "Read 8 objects (…). The archive is intact.",
    "",
  ]);
});

test("verify reports where a log object is missing, and which times are still restorable", async () => {
  const { archive, secondKey } = await fourHours();
  archive.store.objects.delete(secondKey);
  const promised = [{ id: archive.table.id, name: "orders", windows: [...archive.first.log.windows] }];
  const { result, text } = await runVerb(verifyBackups, archive, { table: "orders", promised });
  expect(result).toBe("damaged");
  expect(text.replaceAll(/:00:00\.\d{3}Z|\d{14}/g, "").split("\n")).toEqual([
    "Table orders (cluster C, id 1): DAMAGED",
    "  C/1/log/: a log object or base copy before it is missing or damaged, which had entry 2 of slot 0, entry 2 of slot 1",
    "  restorable: 2026-01-01T01 to 2026-01-01T01, 2026-01-01T04 to 2026-01-01T04",
    "  NOT restorable: 2026-01-01T01 to 2026-01-01T04",
    "  backup nightly (2026-01-01T03): NOT restorable",
    "Read 7 objects (…). The archive is damaged.",
    "",
  ]);
});

test.each([/\/000000$/, /table\.json/, /done\.json/])(
  "the JSON output of verify names a missing object: %s",
  async (pattern) => {
    const { archive } = await fourHours();
    archive.store.objects.delete(archive.keys(pattern)[0] as string);
    const { result, text } = await runVerb(verifyBackups, archive, { isJson: true });
    const { isIntact, problems, tables } = JSON.parse(text);
    expect([result, isIntact]).toEqual(["damaged", false]);
    expect([...problems, ...tables[0].problems]).toContainEqual({
      key: expect.stringMatching(pattern),
      problem: "it is missing",
    });
  },
);

test("list reports an empty archive as having no tables, and verify fails on it", async () => {
  const { archive } = await fourHours();
  await expect(runVerb(listBackups, archive, { table: "order" })).rejects.toThrow("its tables are orders, users");
  archive.store.objects.clear();
  expect((await runVerb(listBackups, archive)).text).toBe("The archive file:///archive has no tables.\n");
  await expect(runVerb(verifyBackups, archive)).rejects.toThrow("check its URL");
});
