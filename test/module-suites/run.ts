/**
 * `make test-long PART=module-suites` runs the JSON and Bloom tests of client libraries against a local cluster.
 * The run fails unless the tests listed in expectations.ts fail and all others pass.
 * The arguments name the suites to run. `--install` only installs them.
 * The npm packages of node-redis contain no specs, so that suite needs the path of a checkout in NODE_REDIS.
 */

import { parseArgs } from "node:util";
import { messageOf } from "../../node/base/errors.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { say } from "../support/say.ts";
import { findSurprises } from "./expectations.ts";
import { installSuite, runSuite, SUITES, type Suite } from "./suites.ts";

/** The libraries' tests expect a single Redis. Without Standalone routing, redis-py's tests would wait for six cluster nodes. */
const MANIFEST = `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: { name: suites }
spec: { nodes: { replicas: 1 } }
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: default }
spec:
  clusterRef: { name: suites }
  slots: 16
  replicas: 1
  leaders: Together
  clientRouting: Standalone
  redisVersion: "7.4"
  modules: [json, bloom]
`;

const { values: options, positionals: names } = parseArgs({
  allowPositionals: true,
  options: { install: { type: "boolean", default: false } },
});
const unknown = names.find((name) => !Object.hasOwn(SUITES, name));
if (unknown !== undefined) throw new Error(`no suite ${unknown}; there are ${Object.keys(SUITES).join(", ")}`);
const chosen = Object.entries(SUITES).filter(([name]) => names.length === 0 || names.includes(name));

function fail(label: string, message: string): void {
  say(`FAILED ${label}: ${message.trimEnd().replaceAll("\n", "\n    ")}`);
  process.exitCode = 1;
}

function check(name: string, suite: Suite, url: string): void {
  for (const protocol of suite.protocols) {
    const label = `${name}, protocol ${protocol}`;
    const outcomes = runSuite(suite, url, protocol);
    const surprises = findSurprises(outcomes, suite.expectations);
    for (const surprise of surprises) fail(label, surprise);
    const count = (result: string) => `${outcomes.filter((one) => one.result === result).length} ${result}`;
    say(`${label}: ${["passed", "failed", "skipped"].map(count).join(", ")}; ${surprises.length} unexpected`);
  }
  for (const { tests, reason } of suite.expectations) say(`    ${tests.length} expected to fail: ${reason}`);
}

async function checkAll(cluster: LocalClusterProcess): Promise<void> {
  const { code, stderr } = await cluster.up(cluster.write("suites.yaml", MANIFEST));
  if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
  await cluster.ready();
  for (const [name, suite] of chosen) {
    try {
      check(name, suite, `redis://127.0.0.1:${cluster.clientPort(0)}`);
    } catch (error) {
      fail(name, messageOf(error));
    }
  }
}

for (const [, suite] of chosen) installSuite(suite, say);
if (!options.install) {
  const cluster = await LocalClusterProcess.create("suites", 1);
  const abort = () => void cluster.remove().finally(() => process.exit(1));
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, abort);
  await checkAll(cluster).finally(() => cluster.remove());
}
