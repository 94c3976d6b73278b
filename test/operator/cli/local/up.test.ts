import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import type { TableDeclaration } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import type { BackupManagerPort } from "../../../../operator/cli/backup/local-backups.ts";
import type { ManagerPort } from "../../../../operator/cli/local/local-cluster.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import type { ChildProcess } from "../../../../operator/cli/local/supervisor.ts";
import { runUp } from "../../../../operator/cli/local/up.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { moveSummary } from "../../../support/operator/cluster-observations.ts";
import { findPortBase } from "../../../support/processes/local-cluster.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";
import { PREPARED } from "../../manager/restarts/prepared.ts";

const MANIFEST = `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 1}}
`;

let dataDir: string;
beforeEach(() => {
  dataDir = makeFolder();
});

const SIZE = { id: tableId(1), bytes: 0, slots: { total: 4, withLeader: 4, underReplicated: 0, lost: 0 } };

interface Launched {
  readonly name: string;
  readonly end: (signal: string) => void;
}

/** Runs `pika up` with fake processes, which do nothing until they are told to exit. */
async function start(manifest = MANIFEST, answers: Partial<ManagerPort> = {}) {
  const launched: Launched[] = [];
  const lines: string[] = [];
  const stopping = new AbortController();
  const manager: ManagerPort & BackupManagerPort = {
    backups: () => expect.unreachable(),
    holdBackups: () => expect.unreachable(),
    cluster: async () => ({ generation: 0 }),
    putCluster: async () => undefined,
    nodes: async () => [],
    moves: async () => ({ count: 0 }),
    drain: () => expect.unreachable(),
    retire: () => expect.unreachable(),
    prepareRestart: async () => PREPARED,
    restartBatch: () => expect.unreachable(),
    restartSafety: async () => ({ isSafe: true, blockers: [], blockerCount: 0 }),
    tables: async () => [],
    putTable: async () => undefined,
    status: async () =>
      ({ isReady: true, findings: [], moves: moveSummary(), nodes: {}, slots: {}, tables: { total: 0 } }) as never,
    ...answers,
  };
  const file = join(dataDir, "m.yaml");
  writeFileSync(file, manifest);
  let reload = () => {};
  const ended = runUp(
    { files: [file], dataDir, portBase: await findPortBase(1), etcd: [] },
    {
      output: new Output({ isTty: false, columns: 80, write: (text) => lines.push(text) }),
      clock: new SystemClock(),
      random: () => 0,
      launch: () => (spec) => {
        const exited = Promise.withResolvers<Awaited<ChildProcess["exited"]>>();
        const end = (signal: string) => exited.resolve({ code: null, signal });
        launched.push({ name: spec.name, end });
        return { pid: -1, exited: exited.promise, kill: end };
      },
      connect: () => manager,
      hashPassword: (password) => password,
      nodeOptions,
      signal: stopping.signal,
      onReload: (again) => {
        reload = again;
      },
    },
  );
  const state = new StateDirectory(dataDir, "demo");
  await waitFor(() => state.readRecord()?.phase === "ready");
  return { launched, lines, stopping, ended, state, reload: () => reload() };
}

test("a cluster keeps running after its state directory is deleted, and can still be stopped", async () => {
  const { launched, lines, stopping, ended, state } = await start();
  expect(launched.map(({ name }) => name)).toEqual(["manager-0", "node-0"]);
  rmSync(state.path, { recursive: true });
  launched[1]?.end("SIGKILL");
  await waitFor(() => launched.length === 3);
  expect(lines.join("")).toMatch(/error: .*cluster\.json/);
  stopping.abort();
  await ended;
  expect(existsSync(state.path)).toBe(false);
});

test("`pika up` records a refused manifest with the phase `failed`, so that `pika apply` can report the refusal", async () => {
  const { stopping, ended, state, reload } = await start();
  const before = state.readRecord()?.generation ?? 0;
  state.writeManifest([{ text: MANIFEST.replace("spec: {", "spec: {etcd: {external: {endpoints: [http://e:1]}}, ") }]);
  reload();
  expect(state.readRecord()).toMatchObject({ generation: before + 1, phase: "failed" });
  stopping.abort();
  await ended;
});

test("the cause of a process's exit is recorded for `pika status`", async () => {
  const { launched, stopping, ended, state } = await start();
  launched[1]?.end("SIGBUS");
  await waitFor(() => state.readRecord()?.exits?.length === 1);
  const [exit] = state.readRecord()?.exits ?? [];
  expect(exit).toMatchObject({ name: "node-0", how: expect.stringMatching(/^SIGBUS: the disk gave a read error/) });
  stopping.abort();
  await ended;
});

test("a quota that would evict nearly all of a table is deferred with a notice, and is applied once the table has shrunk", async () => {
  const manifest =
    `${MANIFEST}\n---\n{apiVersion: pika.io/v1alpha1, kind: PikaTable, ` +
    "metadata: {name: t, annotations: {pika.io/confirm-eviction: 20Mi}}, " +
    "spec: {clusterRef: {name: demo}, quota: {maxBytes: '20', evictionPolicy: allkeys-lru}}}";
  let table = { ...SIZE, name: "t", owner: "", generation: 1, spec: tableSpec(), bytes: 2 ** 20 };
  const { lines, stopping, ended, state } = await start(manifest, {
    tables: async () => [table],
    putTable: async (_, request) => (table = { ...table, ...(request as TableDeclaration) }),
    status: async () =>
      ({ isReady: true, findings: [], moves: moveSummary(), nodes: {}, slots: {}, tables: { total: 1 } }) as never,
  });
  expect(table.spec.quota).toBeUndefined();
  expect(lines.join("")).toMatch(/means 20 bytes.*confirms nothing.*would evict about 99 % of the table's 1 MiB/s);
  table = { ...table, bytes: 0 };
  await waitFor(() => table.spec.quota?.maxBytes === 20 && state.readRecord()?.phase === "ready");
  expect(state.readRecord()?.heldQuotas).toEqual([]);
  stopping.abort();
  await ended;
});
