/**
 * Tests `pika cli`, `logs`, `ranges` and `report` on a local cluster with TLS, and when kubectl-pika reaches such a cluster.
 */

import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { findLeaks, startCommand, unpackReport } from "../support/operator/kubectl-plugin.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const MANIFEST = `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec:
  nodes: {replicas: 2}
  tls: {mode: Required, secretRef: {name: generated}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: orders}
spec:
  clusterRef: {name: demo}
  slots: 4
  clientRouting: Redirect
  passwordSecretRef: {name: logins, key: owner}
  users: [{name: reader, rules: "+@read +@connection +acl|whoami ~*", passwordSecretRef: {name: logins, key: reader}}]
---
apiVersion: v1
kind: Secret
metadata: {name: logins}
stringData: {owner: planted-password, reader: planted-reader}
`;

let cluster: LocalClusterProcess;
const start = (line: string, input?: string) => {
  const [verb = "", ...rest] = line.split(" ");
  return startCommand([PIKA, verb, "--data-dir", cluster.dataDir, ...rest], { input });
};

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", 2);
  expect(await cluster.up(cluster.writeManifest(MANIFEST))).toMatchObject({ code: 0 });
});
afterAll(() => cluster?.remove());

test("pika cli logs in over TLS, follows redirects, and exits with 1 if a command fails", async () => {
  const keys = ["a", "b", "c", "d", "planted-key"];
  const script = [
    ...keys.map((key) => `set ${key} "planted-value\\x1b"`),
    "get planted-key",
    "incr a",
    "incrby n 9007199254740993",
  ];
  expect(await start("cli --no-raw", script.join("\n")).ended).toEqual({
    code: 1,
    stdout: `${"OK\n".repeat(5)}"planted-value\\x1b"\n(error) ERR value is not an integer or out of range\n(integer) 9007199254740993\n`,
    stderr: "",
  });
  expect(await start("cli orders --user reader -- acl whoami", "").ended).toMatchObject({
    code: 0,
    stdout: "orders_reader\n",
  });
  expect((await start("cli order", "").ended).stderr).toBe("pika: there is no table order; the tables are orders\n");
});

test("pika logs -f follows all processes, and pika report leaks none of the test's keys, values or passwords", async () => {
  const logs = start("logs -f --level warn");
  onTestFinished(async () => void (await logs.interrupt()));
  const script = `eval "redis.log(redis.LOG_WARNING, redis.call('get', KEYS[1]))" 1 planted-key\nauth planted-typo x\n`;
  expect(await start("cli", script).ended).toMatchObject({ stdout: expect.stringMatching(/^\nWRONGPASS/) });
  await waitFor(() => /node-\d +WARN {2}message from a script .*planted-value\\x1b/.test(logs.stdout()));
  expect(await logs.interrupt()).toMatchObject({
    code: 130,
    stderr: "",
    stdout: expect.not.stringContaining(" INFO "),
  });

  const file = join(cluster.dataDir, "report.tar.gz");
  expect(await start(`report --file ${file}`, "").ended).toMatchObject({ code: 0 });
  const files = await unpackReport(readFileSync(file));
  expect(files.get("README.txt")).toContain("Every part was read.");
  expect(files.get("status.txt")).toContain("orders");
  expect(files.get("metrics/node-1.txt")).toContain("pika_node_");
  expect([...files.values()].join()).toMatch(/refused a login/);
  const secret = readFileSync(join(cluster.dataDir, "demo/secret"), "utf8").trim();
  const planted = ["password", "reader", "key", "value", "typo"].map((what) => `planted-${what}`);
  expect(findLeaks(files, [...planted, secret])).toEqual([]);
  expect((await start(`report --file ${file}`, "").ended).stderr).toContain("it exists");
});

test("kubectl-pika reaches a local cluster through --data-dir", async () => {
  const plugin = join(cluster.dataDir, "kubectl-pika");
  symlinkSync(PIKA, plugin);
  const status = expect.stringMatching(/^cluster +\w+ +ready/m);
  await expect
    .poll(() => run(plugin, ["status", "--data-dir", cluster.dataDir]))
    .toEqual({ code: 0, stdout: status, stderr: "" });
});

test("pika ranges proposes split keys for a hash table and lists a Range table's ranges, and pika report omits those keys", async () => {
  const keys = Array.from({ length: 400 }, (_, i) => `"planted\\x1b\\xc3\\xa9:${100 + (i >> 2)}:${i % 4}"`);
  const fill = (table: string) =>
    start(`cli ${table}`, ["flushall", ...keys.map((key) => `set ${key} v`)].join("\n")).ended;
  expect(await fill("orders")).toMatchObject({ code: 0 });
  // Retry, because on a slow machine a node's sample of keys may be late or incomplete.
  const ask = (line: string, isWhole: RegExp) =>
    waitFor(async () => {
      const { code, stdout, stderr } = await start(`ranges ${line}`, "").ended;
      expect([code, stderr, stdout]).toEqual([0, "", expect.stringMatching(isWhole)]);
      return /note: |"reason"/.test(stdout) ? undefined : stdout;
    });
  const text = await ask("orders --count 4 --by keys", /no ranges.*4 ranges with even keys, from all 400 keys/s);
  expect(text).toContain('"planted\\x1bé:125"');
  expect(text).not.toContain("\x1b");
  const { spec } = parse(text.slice(text.indexOf("\n# ")));
  expect(spec).toEqual({ distribution: "Range", splitKeys: ["125", "15", "175"].map((id) => `planted\x1bé:${id}`) });

  const table = { kind: "PikaTable", metadata: { name: "users" }, spec: { clusterRef: { name: "demo" }, ...spec } };
  const manifest = `${MANIFEST}---\n${JSON.stringify({ apiVersion: "pika.io/v1alpha1", ...table })}`;
  expect(await cluster.apply(cluster.writeManifest(manifest))).toMatchObject({ code: 0 });
  expect(await fill("users")).toMatchObject({ code: 0 });
  const listed = JSON.parse(await ask("users --by keys -o json", /"sampledKeys": 400/));
  const range = { leader: expect.stringMatching(/^demo-nodes-[01]$/), keys: 100 };
  expect(listed).toMatchObject({
    ranges: [{ ...range, firstKey: "", endKey: "planted\\x1bé:125" }, range, range, { ...range, endKey: null }],
    proposal: { splitKeys: spec.splitKeys },
  });
  expect(await start("ranges users --count 1", "").ended).toMatchObject({
    stderr: expect.stringContaining("from 2 to 1024"),
  });

  const file = join(cluster.dataDir, "ranges.tar.gz");
  expect(await start(`report --file ${file}`, "").ended).toMatchObject({ code: 0 });
  const files = await unpackReport(readFileSync(file));
  expect(files.get("resources/manifests.yaml")).toContain("distribution: Range");
  expect(findLeaks(files, ["planted", Buffer.from("planted").toString("base64").slice(0, 8)])).toEqual([]);
});
