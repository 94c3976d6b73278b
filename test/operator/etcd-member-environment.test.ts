import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { readOptions } from "../../node/base/options.ts";
import { readEnvironment } from "../../operator/etcd-member-environment.ts";
import { etcdMemberOptions } from "../../operator/etcd-member-options.ts";
import { runEtcdMember } from "../../operator/etcd-member-process.ts";
import { freePort } from "../support/free-port.ts";
import { askEtcd, etcdProgram, hasEtcd } from "../support/managers/etcd.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

describe("converting ETCD_ variables to etcd's configuration file", () => {
  test.each([
    ["LOG_OUTPUTS", "stderr,/tmp/log", { "log-outputs": ["stderr", "/tmp/log"] }],
    ["CIPHER_SUITES", "TLS_A", { "cipher-suites": ["TLS_A"] }],
    ["GRPC_KEEPALIVE_INTERVAL", "1m30s", { "grpc-keepalive-interval": 90_000_000_000 }],
    ["WARNING_APPLY_DURATION", "1.5ms", { "warning-apply-duration": 1_500_000 }],
    ["HEARTBEAT_INTERVAL", "250", { "heartbeat-interval": 250 }],
    ["ENABLE_PPROF", "true", { "enable-pprof": true }],
    ["PRE_VOTE", "0", { "pre-vote": false }],
    ["AUTO_COMPACTION_RETENTION", "8", { "auto-compaction-retention": "8" }],
    ["AUTO_COMPACTION_RETENTION", "8h", { "auto-compaction-retention": "8h" }],
    ["LOG_LEVEL", "debug", { "log-level": "debug" }],
    ["PEER_CERT_ALLOWED_CN", "a,b", { "peer-transport-security": { "allowed-cn": ["a", "b"] } }],
    ["SOCKET_REUSE_PORT", "true", { "socket-options": { "reuse-port": true } }],
    ["LOG_FORMAT", "", {}],
  ])("a variable becomes the matching setting: ETCD_%s=%s", (name, value, settings) => {
    expect(readEnvironment({ [`ETCD_${name}`]: value, PATH: "/bin" }, new Set())).toEqual({ settings, ignored: [] });
  });

  test("variables that the operator sets or the file does not support are ignored with a message", () => {
    const environment = { ETCD_NAME: "x", ETCD_WAL_DIR: "/x", ETCD_DISCOVERY_SRV: "x", ETCD_RAFT_READ_TIMEOUT: "9s" };
    expect(readEnvironment(environment, new Set(["name"]))).toEqual({
      settings: {},
      ignored: [
        "ETCD_DISCOVERY_SRV is ignored: the operator sets this itself",
        "ETCD_NAME is ignored: the operator sets this itself",
        "ETCD_RAFT_READ_TIMEOUT is ignored: etcd's configuration file has no such setting",
        "ETCD_WAL_DIR is ignored: the operator sets this itself",
      ],
    });
  });
});

describe.runIf(hasEtcd())("a real etcd", () => {
  let folder: string;
  let etcd: ChildProcess | undefined;
  beforeEach(() => {
    folder = makeFolder();
  });
  afterEach(async () => {
    if (etcd && etcd.exitCode === null && etcd.signalCode === null) {
      const ended = new Promise((resolve) => etcd?.once("exit", resolve));
      etcd.kill("SIGKILL");
      await ended;
    }
  });

  test("starts with variables of every type, and applies them", async () => {
    const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    const flags = {
      name: "a",
      "data-dir": join(folder, "etcd"),
      "listen-client-urls": client,
      "advertise-client-urls": client,
      "listen-peer-urls": peer,
      "initial-advertise-peer-urls": peer,
      "initial-cluster": `a=${peer}`,
      "peer-client-cert-auth": false,
    };
    const configFile = join(folder, "etcd.json");
    const values = { etcdFlags: JSON.stringify(flags), configFile, noteFile: join(folder, "note"), logLevel: "silent" };
    const options = readOptions(etcdMemberOptions, [{ describe: (name) => name, values }]);
    const log = join(folder, "etcd.log");
    const environment = {
      ETCD_LOG_OUTPUTS: log,
      ETCD_GRPC_KEEPALIVE_INTERVAL: "10s",
      ETCD_CIPHER_SUITES: "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
      ETCD_SNAPSHOT_COUNT: "5000",
      ETCD_AUTO_COMPACTION_RETENTION: "8",
      ETCD_PRE_VOTE: "1",
      ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: "1",
      ETCD_WARNING_APPLY_DURATION: "200ms",
      ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: "false",
      ETCD_SOCKET_REUSE_ADDRESS: "true",
      ETCD_CORS: "*",
      ETCD_NAME: "other",
    };
    await runEtcdMember(options, { signal: new AbortController().signal, environment });
    etcd = spawn(etcdProgram(), ["--config-file", configFile], { stdio: "ignore" });
    const isHealthy = () =>
      askEtcd(`${client}/health`).then(
        (answer) => answer.includes('"true"'),
        () => false,
      );
    await waitFor(async () => (await isHealthy()) || etcd?.exitCode !== null, { what: "etcd to be healthy" });
    expect(etcd.exitCode, existsSync(log) ? readFileSync(log, "utf8") : "no log").toBe(null);
    expect(readFileSync(log, "utf8")).toContain('"snapshot-count":5000');
  });
});
