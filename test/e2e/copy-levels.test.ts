/**
 * Tests an archive that contains long inline collections against clusters that must not store that format.
 * One cluster runs 0.5.0, and the other is pinned at feature level 5.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { readSecrets } from "../../node/base/auth/cluster-secret.ts";
import { RESTORE_TOKEN_VARIABLE, restoreTokenOf } from "../../node/base/auth/restore-token.ts";
import { unorderedKeys } from "../releases/opened-release.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { send } from "../releases/sample-data.ts";
import { mediumValues } from "../releases/sample-level-five.ts";
import { readKey } from "../releases/table-contents.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { PIKA } from "../support/processes/program.ts";

const RELEASE = "1636d83f";
const NODES = { nodes: { replicas: 1 } };
const TABLE = { slots: 2, replicas: 1 };
const VALUES = [...mediumValues("{a}"), ...mediumValues("{b}")];
/** A restore sends whole slot copies, instead of single keys, only if the table has at least this size. */
const FILLER_BYTES = 16 * 2 ** 20;
const PATIENCE = { timeout: 60_000, interval: 250 };

async function read(cluster: LocalClusterProcess, username: string): Promise<object> {
  const redis = cluster.client(0, { username, password: "any", enableReadyCheck: false });
  const keys = Promise.all(VALUES.map(([, key = ""]) => readKey(redis, Buffer.from(key), 5)));
  return unorderedKeys(await keys.finally(() => redis.disconnect()));
}

describe.runIf(hasCommit(RELEASE, "copies of feature level 6"))("base copies written at feature level 6", () => {
  let source: LocalClusterProcess;
  let expected: object;

  beforeAll(async () => {
    source = await LocalClusterProcess.create("source", 1);
    const manifest = (spec: object) =>
      source.writeManifest(source.manifestOf({ ...spec, featureLevel: "6" }, { default: TABLE }));
    expect(await source.up(manifest(NODES))).toMatchObject({ code: 0 });
    await send(source.client(0), [...VALUES, ["SET", "filler", "x".repeat(FILLER_BYTES)]]);
    expected = await read(source, "default");
    expect(await source.apply(manifest({ ...NODES, backup: { url: source.archiveUrl } }))).toMatchObject({ code: 0 });
    await source.restorable(1);
    await source.down();
  });
  afterAll(() => source.remove());

  /** Starts a cluster with the standby `spare` and the table `restored`. */
  async function startTarget(program: string, spec: object = {}): Promise<LocalClusterProcess> {
    const target = await LocalClusterProcess.create("target", 1);
    onTestFinished(() => target.remove());
    target.program = program;
    const from = { url: source.archiveUrl, table: "default" };
    const manifest = (tables: Record<string, object>) =>
      target.writeManifest(target.manifestOf({ ...NODES, ...spec }, { default: TABLE, ...tables }));
    expect(await target.up(manifest({}))).toMatchObject({ code: 0 });
    const tables = { spare: { replicas: 1, replicaOf: from }, restored: { ...TABLE, restore: from } };
    expect(await target.apply(manifest(tables))).toMatchObject({ code: 0 });
    return target;
  }

  test("a cluster at level 6 loads them as whole slots, for both a standby and a restore", async () => {
    const target = await startTarget(PIKA, { featureLevel: "6" });
    for (const table of ["spare", "restored"]) await expect.poll(() => read(target, table), PATIENCE).toEqual(expected);
    expect(target.log("restore-restored").match(/takes whole slots|key by key/g)).toEqual(["takes whole slots"]);
  });

  test("in a cluster at level 5, a standby waits for level 6, and a restore falls back on writing key by key", async () => {
    const target = await startTarget(PIKA, { featureLevel: "5" });
    await expect.poll(() => target.log("replicator-spare"), PATIENCE).toMatch(/copy of slot \d needs feature level 6/);
    await expect.poll(() => read(target, "restored"), PATIENCE).toEqual(expected);
    expect(target.log("restore-restored")).toMatch(/needs feature level 6.*key by key/);
    await target.down();
    const identity = readFileSync(join(target.dataOf("node-0"), "identity.json"), "utf8");
    expect(JSON.parse(identity)).toMatchObject({ formatVersion: 2 });
  });

  test("0.5.0 refuses the archive, and 0.5.0 nodes refuse the slot copies that the current release sends", async () => {
    const copy = new ProgramCopy(RELEASE);
    onTestFinished(() => copy.remove());
    await copy.bundle();
    const target = await startTarget(copy.program);
    for (const name of ["replicator-spare", "restore-restored"])
      await expect.poll(() => target.log(name), PATIENCE).toContain("has format 1 and feature level 6");
    target.keepDown("replicator-spare");

    const archive = ["--url", source.archiveUrl];
    const replicator = new PikaProcess([
      ...["replicate", ...archive, "--table", "spare", "--source-table", "default"],
      ...["--managers", target.record.managers.join(), "--secret-file", target.secretFile],
      ...["--host", "127.0.0.1", "--http-port", "0"],
    ]);
    onTestFinished(async () => void (await replicator.stop("SIGKILL")));
    await replicator.says(/a key of kind 254.*upgrade this cluster/, PATIENCE.timeout);

    const token = restoreTokenOf(readSecrets(target.secretFile)[0] ?? "", "restored");
    const restore = new PikaProcess(["restore", ...archive, "--table", "default", target.urlOf("restored")], {
      environment: { [RESTORE_TOKEN_VARIABLE]: token },
    });
    expect([await restore.ended(), restore.output]).toEqual([0, expect.stringMatching(/database 254.*key by key/)]);
    expect(await read(target, "restored")).toEqual(expected);
  });
});
