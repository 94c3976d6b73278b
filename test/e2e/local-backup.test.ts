/**
 * Tests backups that are declared in manifests under `pika up`.
 * Covers the archiver, named and held backups, a clone into a Range table by `spec.restore`, a standby, and a clean stop.
 */

import type { Redis } from "ioredis";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { clusterText, namedBackupText, secretText, tableText } from "../support/backup/backup-manifests.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { succeed } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const PASSWORD = "passwordSecretRef: {name: s, key: k}";
let cluster: LocalClusterProcess;

function writeManifest(...more: readonly string[]): string {
  const head = clusterText(`backup: {url: "${cluster.archiveUrl}"}, tls: {mode: Required}`);
  return cluster.writeManifest(
    [head, secretText("s", { k: "sesame" }), tableText("orders", PASSWORD), ...more].join(""),
  );
}

function connect(username: string): Redis {
  return cluster.client(0, { username, password: "sesame", tls: { rejectUnauthorized: false } });
}

/**
 * Waits until the replicator has the table's current spec.
 * The replicator receives the spec in the reply to one report, so the report after that proves that it has the spec.
 */
async function awaitReplicator(table: string): Promise<void> {
  const awaitReport = (afterMs: number) =>
    waitFor(async () => {
      const reportedMs = (await cluster.askManagers((client) => client.table(table))).standby?.reportedMs ?? 0;
      return reportedMs > afterMs ? reportedMs : undefined;
    });
  await awaitReport(await awaitReport(Date.now()));
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 1);
  expect(await succeed(cluster.up(writeManifest()))).toContain(`backup: to ${cluster.archiveUrl}`);
});
afterAll(() => cluster.remove());

test("a table restored from a misspelled backup answers LOADING, and is restored once the name is corrected", async () => {
  const orders = connect("orders");
  await orders.set("k", "before");
  expect(await succeed(cluster.pika("backup", "create", "first", "--wait"))).toContain("backup first is ready");
  await orders.set("k", "after");
  const fields = `${PASSWORD}, distribution: Range, splitKeys: [g, n]`;
  const cloneOf = (backup: string) => tableText("clone", `${fields}, restore: {table: orders, backup: ${backup}}`);

  const failed = await cluster.apply(writeManifest(cloneOf("frist")), ["--wait"]);
  expect(failed).toMatchObject({ code: 1, stderr: expect.stringMatching(/restore-clone has failed: .*frist/) });
  const clone = connect("clone");
  await expect(clone.get("k")).rejects.toThrow(/^LOADING/);
  expect(await succeed(cluster.status())).toMatch(/^error: restore-clone has failed.*^clone +restoring/ms);

  const fixed = writeManifest(cloneOf("first"), namedBackupText("kept", "tables: [orders]"));
  expect(await succeed(cluster.apply(fixed, ["--wait"]))).not.toContain("note: table clone");
  expect(await clone.get("k")).toBe("before");
  const readStatus = () => succeed(cluster.status());
  await expect
    .poll(readStatus)
    .toMatch(
      /^orders +\d{4}-.*^first +ready .* no +all$.*^kept +ready .* yes +orders$.*^restore: clone: restored to/ms,
    );
  expect(await readStatus()).not.toContain("has failed");

  const other = await cluster.apply(writeManifest(cloneOf("kept"), namedBackupText("kept", "tables: [orders]")));
  expect(other).toMatchObject({ code: 1, stderr: expect.stringContaining('was restored with backup "first"') });
  await succeed(cluster.apply(writeManifest(cloneOf("first"), namedBackupText("kept", "tables: [orders]"))));
});

test("a restarted manager learns again which backups are held", async () => {
  await cluster.kill("manager-0");
  const listHeld = async () => {
    const { isHeldKnown, backups } = await cluster.askManagers((client) => client.backups());
    return isHeldKnown && backups.filter(({ isHeld }) => isHeld);
  };
  await expect.poll(listHeld, { timeout: 60_000 }).toMatchObject([{ name: "kept", state: "ready" }]);
  const refused = await cluster.pika("backup", "delete", "kept");
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("held by a PikaBackup") });
  const unasked = await cluster.pika("backup", "delete", "kept", "--url", cluster.archiveUrl);
  expect(unasked).toMatchObject({ code: 1, stderr: expect.stringContaining("so it may be running") });
});

test("the archive is checked although the manifest names no period", async () => {
  const check = await waitFor(async () => (await cluster.ask()).backup?.check, { timeoutMs: 60_000 });
  expect(Math.round((check.deadlineMs - Date.now()) / 86_400_000)).toBe(14);
  await expect.poll(async () => (await cluster.ask()).backup?.check?.last?.result, { timeout: 60_000 }).toBe("Passed");
});

test("a restore in place requires a moment that the archive has, and can be repeated from the replaced table's archive", async () => {
  const users =
    'users: [{name: reader, rules: "+@all ~*", passwordSecretRef: {name: s, key: k}}], quota: {maxBytes: 1Gi}';
  const recreate = (restore: string) => {
    const file = writeManifest(tableText("carts", `${PASSWORD}, ${users}, restore: {${restore}}`));
    return cluster.apply(file, ["--recreate", "carts", "--wait"]);
  };
  await succeed(recreate("table: orders, backup: first"));
  await connect("carts").set("k", "damaged");
  await succeed(cluster.pika("backup", "create", "before-restore", "--table", "carts", "--wait"));

  expect(await recreate("")).toMatchObject({ code: 1, stderr: expect.stringContaining("a time or a backup") });
  const tooEarly = await recreate('time: "2020-01-01T00:00:00Z"');
  expect(tooEarly).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/left as it is.*cannot be restored to 2020/s),
  });
  expect(await connect("carts").get("k")).toBe("damaged");

  await succeed(recreate("table: orders, backup: first"));
  expect(await connect("carts_reader").get("k")).toBe("before");
  expect(await connect("carts").info("memory")).toContain(`maxmemory:${2 ** 30}`);
  await succeed(recreate("backup: before-restore"));
  expect(await connect("carts").get("k")).toBe("damaged");
});

test("a restore in place does not delete the table if it has unarchived writes, or if the backup exceeds its quota", async () => {
  const apply = (archived: string, fields: string, ...flags: string[]) => {
    const head = clusterText(`backup: {url: "${cluster.archiveUrl}", tables: [${archived}]}, tls: {mode: Required}`);
    const tables = [tableText("orders", PASSWORD), tableText("notes", `${PASSWORD}, ${fields}`)];
    return cluster.apply(cluster.writeManifest([head, secretText("s", { k: "sesame" }), ...tables].join("")), flags);
  };
  const restore = "restore: {backup: notes}";
  const recreate = ["--recreate", "notes", "--wait"];
  await succeed(apply("orders, notes", ""));
  const notes = connect("notes");
  await notes.set("large", "v".repeat(2_000_000));
  await succeed(cluster.pika("backup", "create", "notes", "--table", "notes", "--wait"));
  await notes.del("large");
  const full = await apply("orders, notes", `${restore}, quota: {maxBytes: 1Mi}`, ...recreate);
  expect(full).toMatchObject({ code: 1, stderr: expect.stringMatching(/left as it is.*quota.maxBytes/) });

  await succeed(apply("orders", ""));
  await cluster.untilUnarchived("notes");
  await succeed(apply("orders", restore, ...recreate, "--dry-run"));
  await Promise.all(Array.from({ length: 500 }, (_, i) => notes.set(`late:${i}`, i)));
  const refused = await apply("orders", restore, ...recreate);
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/lacks \d+ log entries.*backup.tables/) });
  expect(await notes.dbsize()).toBe(500);
  await succeed(apply("orders", restore, ...recreate, "--overwrite", "notes"));
  expect(await connect("notes").keys("*")).toEqual(["large"]);
});

test("a standby follows its source until it is promoted, and reapplying the old manifest does not undo the promotion", async () => {
  const orders = connect("orders");
  const withDelay = (seconds: number) => {
    const replicaOf = `replicaOf: {url: "${cluster.archiveUrl}", table: orders, delaySeconds: ${seconds}}`;
    return writeManifest(tableText("spare", `${PASSWORD}, ${replicaOf}`));
  };
  expect(await succeed(cluster.apply(withDelay(0), ["--wait"]))).toMatch(
    /standby: spare of table orders .*: following/,
  );
  const spare = connect("spare");
  await orders.rpush("list", "followed");
  await waitFor(async () => (await spare.llen("list")) === 1, { timeoutMs: 60_000 });
  await expect(spare.set("k", "early")).rejects.toThrow(/^READONLY .*standby/);

  // Without a delay, the standby might apply "too late" before the promotion arrives.
  await succeed(cluster.apply(withDelay(3600)));
  await awaitReplicator("spare");
  await orders.rpush("list", "last");
  await succeed(cluster.pika("backup", "create", "switch", "--table", "orders", "--wait"));
  const lateMs = Date.now();
  await orders.rpush("list", "too late");
  await cluster.restorable(lateMs);
  expect(await succeed(cluster.pika("promote", "spare", "--backup", "switch"))).toContain("promoted and takes writes");
  await spare.rpush("list", "own");
  expect(await succeed(cluster.apply(withDelay(0), ["--wait"]))).toContain('promote to {backup: "switch"}');
  const recreated = await cluster.apply(withDelay(0), ["--recreate", "spare"]);
  expect(recreated).toMatchObject({ code: 1, stderr: expect.stringContaining("table spare was promoted") });
  expect(recreated.stdout).toMatch(/^ {2}from: table orders of cluster [0-9a-f]{32}, as its standby$/m);
  await spare.rpush("list", "more");
  expect([await spare.get("k"), await spare.lrange("list", 0, -1)]).toEqual([
    "after",
    ["followed", "last", "own", "more"],
  ]);
});

test("pika down archives a busy client's last write, and the backup commands work on the stopped cluster", async () => {
  const orders = connect("orders");
  let count = await orders.incr("count");
  const writing = (async () => {
    for (;;) count = await orders.incr("count");
  })().catch(() => undefined);
  await succeed(cluster.down());
  await writing;
  expect(await succeed(cluster.pika("backup", "list"))).toMatch(/first.*kept|kept.*first/s);
  const verified = await cluster.pika("backup", "verify");
  expect(verified).toMatchObject({ code: 3, stdout: expect.stringContaining("No damage was found") });
  expect(await succeed(cluster.pika("backup", "delete", "first"))).toMatch(/first of cluster \w+ is deleted/);

  const target = new ProcessCluster();
  onTestFinished(() => target.remove());
  const { name, port } = await target.startAlone();
  await succeed(cluster.pika("restore", "--table", "orders", `redis://127.0.0.1:${port}`));
  const redis = target.client(name);
  expect(Number(await redis.get("count"))).toBeGreaterThanOrEqual(count);
});
