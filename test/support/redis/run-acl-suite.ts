/**
 * Runs Redis's own ACL suites against a cluster of three nodes, through acl-suite-proxy.ts, and lists the cases that do not pass.
 * The suites are not in this repository, so pass a source tree of Redis 7.0 or 7.4. They need tclsh.
 *
 *   node test/support/redis/run-acl-suite.ts REDIS_SOURCE_TREE
 *
 * The suites connect to a node that does not lead the table. docs/operations/users.md has the resulting counts.
 * The proxy prefixes user names with the table's name, and runs the user management of a `+acl` user as the table's login.
 *
 * These cases fail, in both versions unless one is named:
 * - "ACLs can block all DEBUG subcommands except one": only the administrator may use DEBUG.
 * - "When default user is off, …" and "When default user has no command permission, …": a table's own login has no rules.
 * - "ACL LOG entries are limited to a maximum amount", and in 7.4 "ACLLOG - zero max length …" and "ACL LOG entries are still
 *   present on update …": there is no `acllog-max-len`.
 * - "ACL LOG can log failed auth attempts": the entry names the command in lower case, not as it was typed.
 * - "Test various odd commands for key permissions": there is no MIGRATE.
 * - 7.0, "ACLs set can include subcommands, if already full command exists": ACL GETUSER keeps a redundant rule, as 7.4 does.
 * - 7.4, "blocked command gets rejected when reprocessed after permission change": the command gets its NOPERM, but INFO counts
 *   it as failed, not as rejected.
 */

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { RespClient } from "../clients/resp-client.ts";
import { LocalClusterProcess } from "../processes/local-cluster.ts";
import { run } from "../processes/program.ts";
import { startAclSuiteProxy } from "./acl-suite-proxy.ts";

const PASSWORD = "suite";
const FILES = ["unit/acl", "unit/acl-v2"];
const NODE_COUNT = 3;

function manifestOf(version: string): string {
  return `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: suite}
spec: {nodes: {replicas: ${NODE_COUNT}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec:
  clusterRef: {name: suite}
  slots: 4
  leaders: Together
  redisVersion: "${version}"
  passwordSecretRef: {name: suite, key: password}
---
apiVersion: v1
kind: Secret
metadata: {name: suite}
stringData: {password: ${PASSWORD}}
`;
}

/**
 * Copies Redis's test suite to a temporary directory, and lets the first `start_server` block of each ACL file use an external
 * server. The later blocks stay skipped, because they need Redis's own files.
 */
function copySuite(source: string): string {
  const tree = mkdtempSync(join(tmpdir(), "pika-acl-suite-"));
  for (const name of ["runtest", "tests"]) cpSync(join(source, name), join(tree, name), { recursive: true });
  mkdirSync(join(tree, "src"));
  for (const file of FILES) {
    const path = join(tree, "tests", `${file}.tcl`);
    writeFileSync(path, readFileSync(path, "utf8").replace(" external:skip", ""));
  }
  return tree;
}

async function portOfOther(cluster: LocalClusterProcess): Promise<number> {
  const socket = await RespClient.connect(cluster.clientPort(0));
  const [, slots] = await socket.exchange([
    ["auth", "default", PASSWORD],
    ["cluster", "slots"],
  ]);
  socket.close();
  const leaderPort = Number(/127\.0\.0\.1\r\n:(\d+)/.exec(String(slots))?.[1]);
  return cluster.clientPort(leaderPort === cluster.clientPort(0) ? 1 : 0);
}

/** Runs one file of the suite, and returns its output. Each file gets a new cluster, because a file does not delete its users. */
async function runFile(tree: string, file: string, version: string): Promise<string> {
  const cluster = await LocalClusterProcess.create("suite", NODE_COUNT);
  try {
    const started = await cluster.up(cluster.write("suite.yaml", manifestOf(version)));
    if (started.code !== 0) throw new Error(`the cluster does not start: ${started.stderr}`);
    await cluster.ready();
    const { server, port } = await startAclSuiteProxy({ port: await portOfOther(cluster), password: PASSWORD });
    const args = ["--host", "127.0.0.1", "--port", `${port}`, "--durable", "--timeout", "30", "--single", file];
    const { stdout } = await run("./runtest", args, tree);
    server.close();
    return stripVTControlCharacters(stdout);
  } finally {
    await cluster.remove();
  }
}

const print = (line: string) => process.stdout.write(`${line}\n`);
const [source] = process.argv.slice(2);
if (source === undefined) throw new Error("usage: node test/support/redis/run-acl-suite.ts REDIS_SOURCE_TREE");
const version = /REDIS_VERSION "(7\.[04])\./.exec(readFileSync(join(source, "src/version.h"), "utf8"))?.[1];
if (version === undefined) throw new Error(`${source} is neither Redis 7.0 nor 7.4`);
const tree = copySuite(source);
try {
  for (const file of FILES) {
    const output = await runFile(tree, file, version);
    const caseCount = readFileSync(join(source, "tests", `${file}.tcl`), "utf8").match(/^\s*test [{"]/gm)?.length ?? 0;
    const passedCount = output.match(/^\[ok\]: /gm)?.length ?? 0;
    const failures = output.match(/^\[err\]: .*\n.*/gm) ?? [];
    const restCount = caseCount - passedCount - failures.length;
    print(`${file}: ${caseCount} cases, ${passedCount} pass, ${failures.length} fail, ${restCount} not run`);
    for (const failure of failures) print(`  ${failure.replace("\n", "\n      ")}`);
    if (!output.includes("The End")) print(`  cut short:\n${output.slice(-2000)}`);
  }
} finally {
  rmSync(tree, { recursive: true, force: true });
}
