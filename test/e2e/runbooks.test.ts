/** The manual's runbooks for a local cluster, pasted into a shell. Only addresses and times are replaced. */

import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { DEFAULT_DATA_DIR } from "../../operator/cli/local/state-directory.ts";
import { clusterText, secretText, tableText } from "../support/backup/backup-manifests.ts";
import { startRedis } from "../support/backup/import-bench.ts";
import { startCommand } from "../support/operator/kubectl-plugin.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA } from "../support/processes/program.ts";
import { readBlock } from "../support/runbook.ts";
import { waitFor } from "../support/wait-for.ts";

/** The placeholder password that the manual's `export` commands set. */
const PASSWORD = "…";
const LONG = { timeoutMs: 60_000 };
const SESSION_MS = 25_000;
let cluster: LocalClusterProcess;

function writeManifest(fields = "", ...more: readonly string[]): string {
  const orders = tableText("orders", `passwordSecretRef: {name: s, key: k}, ${fields}`);
  const head = clusterText(`backup: {url: "${cluster.archiveUrl}"}`);
  return cluster.write("cluster.yaml", [head, secretText("s", { k: PASSWORD }), orders, ...more].join(""));
}

function paste(block: string) {
  const PATH = `${join(cluster.dataDir, "bin")}:${process.env.PATH}`;
  const passwords = { PIKA_SOURCE_PASSWORD: PASSWORD, PIKA_TARGET_PASSWORD: PASSWORD };
  const env = { ...process.env, PATH, ...passwords };
  // Forward SIGINT to the block, so that it reaches the block's last command.
  const started = startCommand(["bash", "-c", `trap 'kill $(jobs -p)' INT; { ${block}\n} & wait $!`], {
    cwd: cluster.dataDir,
    env,
    input: "",
  });
  onTestFinished(async () => void (await started.interrupt()));
  return started;
}

async function succeed(block: string): Promise<string> {
  const { code, stdout, stderr } = await paste(block).ended;
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

const connect = (username = "orders") => cluster.client(0, { username, password: PASSWORD });
const address = () => `127.0.0.1:${cluster.clientPort(0)}`;

/** Returns a timestamp that the archive can restore, and that is earlier than all later writes. */
async function markTime(atMs?: number): Promise<string> {
  // A recreated table is restorable only from its first base copy on, so wait for that copy.
  if (atMs === undefined) await cluster.restorable(Date.now());
  const timeMs = atMs ?? Date.now();
  await waitFor(() => Date.now() > timeMs);
  await connect().incr("marks");
  await cluster.restorable(timeMs);
  return new Date(timeMs).toISOString();
}

/** The manual's commands are those for a cluster on Kubernetes, which has TLS. The local cluster has none. */
function withoutTls(block: string): string {
  return block.replaceAll(/--(source|target)-ca-file ca\.crt /g, "").replaceAll("rediss://", "redis://");
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 1);
  mkdirSync(join(cluster.dataDir, "bin"));
  symlinkSync(cluster.dataDir, join(cluster.dataDir, DEFAULT_DATA_DIR));
  symlinkSync(PIKA, join(cluster.dataDir, "bin/pika"));
  expect(await cluster.up(writeManifest())).toMatchObject({ code: 0 });
});
afterAll(() => cluster.remove());

test("the commands in migrate.md move a Redis into a table, and back again", async () => {
  const redis = await startRedis("--requirepass", PASSWORD);
  const old = cluster.client(0, { port: redis.port, password: PASSWORD });
  const names = { "old-redis:6379": `127.0.0.1:${redis.port}`, "main.production.svc.cluster.local:6379": address() };
  const migrate = async (words: string, finish: string, change: () => Promise<unknown>) => {
    const running = paste(withoutTls(readBlock("migrate.md", words, names)));
    await Promise.race([waitFor(() => running.stdout().includes("in sync"), LONG), running.ended]);
    await change();
    await succeed(finish);
    expect(await running.ended).toMatchObject({ code: 0 });
  };
  await old.mset("cart:{42}:items", "3", "stale", "1");
  await migrate("redis://old-redis:6379 rediss://", "pika import finish", () => old.set("late", "1"));
  expect(await connect().mget("cart:{42}:items", "late")).toEqual(["3", "1"]);
  await connect().del("stale");
  await migrate("--delete-extra", "pika import finish --state-file back.json", () => connect().set("late", "2"));
  expect(await old.mget("stale", "late")).toEqual([null, "2"]);
});

test("the commands in restore.md restore selected keys, and restore a table in place twice in a row", async () => {
  await connect().set("cart:{42}:items", "first");
  const first = await markTime();
  await connect().set("cart:{42}:items", "second");
  const second = await markTime();
  await connect().del("cart:{42}:items");
  await succeed(readBlock("restore.md", "--dry-run", { "10m ago": second, ":any@127.0.0.1:9221": `@${address()}` }));
  expect(await connect().get("cart:{42}:items")).toBe("second");
  for (const [value, time] of Object.entries({ first, second })) {
    // Until the archiver has reported the recreated table, `pika backup verify` cannot check its end.
    await markTime();
    writeManifest(`restore: {time: "${time}"}`);
    await succeed(readBlock("restore.md", "--recreate"));
    expect(await connect().get("cart:{42}:items")).toBe(value);
  }
  expect(await succeed(`pika logs --role restore --since ${second}`)).toContain("restored ");
});

test("promoting a delayed standby refuses a wrong time or backup, and counts or shifts the expiries that have since passed", async () => {
  const standbys = (delaySeconds: number) => {
    const replicaOf = `replicaOf: {url: "${cluster.archiveUrl}", table: orders, delaySeconds: ${delaySeconds}}`;
    const fields = `passwordSecretRef: {name: s, key: k}, ${replicaOf}`;
    return writeManifest("", tableText("kept", fields), tableText("shifted", fields));
  };
  const passed = await markTime();
  const marks = await connect().get("marks");
  expect(await cluster.apply(standbys(0), ["--wait"])).toMatchObject({ code: 0 });
  await waitFor(async () => (await connect("kept").get("marks")) === marks, LONG);
  for (const [flags, problem] of [
    [["--time", passed], "has already applied a write"],
    [["--backup", "swtich", "--dry-run"], "has no backup swtich"],
  ] as const) {
    const refused = await cluster.pika("promote", "kept", ...flags);
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(`${problem}.*\nNothing was changed`) });
  }
  expect((await cluster.askManagers((client) => client.table("kept"))).standby?.state).toBe("Following");

  expect(await cluster.apply(standbys(3600), ["--wait"])).toMatchObject({ code: 0 });
  const reported = async (table: string) =>
    (await cluster.askManagers((client) => client.table(table))).standby?.reportedMs ?? 0;
  const heldMs = Date.now() + 1000;
  await waitFor(async () => Math.min(await reported("kept"), await reported("shifted")) > heldMs, LONG);
  // With shifted expiries, the key gets the TTL that it had at the chosen moment. That TTL must outlast the promotion.
  await connect().set("session", "alive", "PX", SESSION_MS);
  const endMs = Date.now() + SESSION_MS;
  const time = await markTime(Date.now());
  await connect().flushall();
  await waitFor(() => Date.now() > endMs, LONG);
  const promote = (table: string, flags = "") => succeed(`pika promote ${table} --time ${time} ${flags}`);
  expect(await promote("kept")).toContain("left out 1 key whose expiry has passed");
  expect(await connect("kept").get("session")).toBeNull();
  expect(await promote("shifted", "--expiries shift")).toContain("expiries: Shift}");
  expect(await connect("shifted").get("session")).toBe("alive");
});

// This test must come last, because it adds an idle table.
// The archive of an idle table advances only every 30 s, and `markTime` waits for all tables.
test("the commands in migrate.md copy a live table into a new table", async () => {
  const manifest = writeManifest("", tableText("orders-2", "passwordSecretRef: {name: s, key: k}"));
  expect(await cluster.apply(manifest, ["--wait"])).toMatchObject({ code: 0 });
  const block = withoutTls(
    readBlock("migrate.md", "orders-2@", { "main.production.svc.cluster.local:6379": address() }),
  );
  const running = paste(`mkdir shape && cd shape\n${block}`);
  await Promise.race([waitFor(() => running.stdout().includes("in sync"), LONG), running.ended]);
  await connect().set("late", "3");
  await succeed("cd shape && pika import finish");
  expect(await running.ended).toMatchObject({ code: 0 });
  expect(await connect("orders-2").get("late")).toBe("3");
});
