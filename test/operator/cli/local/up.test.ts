import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { TableDeclaration } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import type { BackupManagerPort } from "../../../../operator/cli/backup/local-backups.ts";
import { listLocalFindings } from "../../../../operator/cli/local/findings.ts";
import type { ManagerPort } from "../../../../operator/cli/local/local-cluster.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import type { ChildProcess } from "../../../../operator/cli/local/supervisor.ts";
import { runUp } from "../../../../operator/cli/local/up.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { findTable } from "../../../../operator/manager/core/cluster-state.ts";
import { putTable } from "../../../../operator/manager/core/desired-state.ts";
import { withLevel } from "../../../../operator/manager/core/feature-level.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import { clusterWith, planContext, tableSpec, withTable } from "../../../support/managers/cluster-states.ts";
import { findPortBase } from "../../../support/processes/local-cluster.ts";
import { waitFor } from "../../../support/wait-for.ts";
import { PREPARED } from "../../manager/restarts/prepared.ts";

const MANIFEST = `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 1}}
`;

let dataDir: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "up-"));
});
afterEach(() => rmSync(dataDir, { recursive: true, force: true }));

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
    status: async () => ({ isReady: true, notes: [], nodes: {}, slots: {}, tables: { total: 0 } }) as never,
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

test("`pika up` defers table fields that need a higher feature level, and applies them once the level rises", async () => {
  let stored = planState(withTable(clusterWith([""]), "old", { slots: 4, replicas: 1 }), planContext());
  const table = (name: string) =>
    `\n---\n{apiVersion: pika.io/v1alpha1, kind: PikaTable, metadata: {name: ${name}}, ` +
    "spec: {clusterRef: {name: demo}, slots: 4, leaders: Together, clientRouting: Redirect}}";
  const { lines, stopping, ended, state } = await start(MANIFEST + table("old") + table("new"), {
    tables: async () =>
      [...stored.tables.values()].map((record) => ({
        ...record,
        ...SIZE,
        name: record.table.name,
        restore: undefined,
        standby: undefined,
      })),
    putTable: async (name, request) => {
      const input = { name, request: { ...request, adopt: stored.clusterId }, nowMs: 0, hashSeed: "0".repeat(16) };
      const result = putTable(stored, input);
      if (!result.ok) {
        const { code, message, path = null, neededLevel = null } = result.fault;
        throw new OperatingError(code, message, { data: { path, neededLevel } });
      }
      stored = result.state;
    },
    status: async () => {
      const { featureLevel } = stored.settings;
      return {
        isReady: true,
        featureLevel,
        notes: [],
        nodes: {},
        slots: {},
        tables: { total: stored.tables.size },
      } as never;
    },
  });
  const specs = () => ["old", "new"].map((name) => findTable(stored, name)?.spec);
  expect(specs().map((spec) => spec && [spec.clientRouting, spec.leaders])).toEqual([
    ["Redirect", undefined],
    undefined,
  ]);
  const notes = [
    "table old: spec.leaders waits for feature level 2; all other fields are applied",
    "table new: spec.leaders waits for feature level 2; the table is created then",
  ];
  expect(listLocalFindings(state).map(({ text }) => text)).toEqual(notes);
  for (const note of notes) expect(lines.join("")).toContain(note);
  expect(lines.join("")).not.toContain("table new: 4 slots");
  stored = withLevel(stored, 2);
  await waitFor(() => specs().every((spec) => spec?.leaders === "Together") && state.readRecord()?.phase === "ready");
  expect(listLocalFindings(state)).toEqual([]);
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
    status: async () => ({ isReady: true, notes: [], nodes: {}, slots: {}, tables: { total: 1 } }) as never,
  });
  expect(table.spec.quota).toBeUndefined();
  expect(lines.join("")).toMatch(/means 20 bytes.*confirms nothing.*would evict about 99 % of the table's 1 MiB/s);
  table = { ...table, bytes: 0 };
  await waitFor(() => table.spec.quota?.maxBytes === 20 && state.readRecord()?.phase === "ready");
  expect(state.readRecord()?.heldQuotas).toEqual([]);
  stopping.abort();
  await ended;
});

test("a connection Secret gains the key `combined-password` when the feature level rises to 6", async () => {
  const status = { isReady: true, notes: [], nodes: {}, slots: {}, tables: { total: 1 }, featureLevel: 5 };
  const table = `apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: t}
spec: {clusterRef: {name: demo}, connectionSecret: app}
`;
  const { stopping, ended, state } = await start(`${MANIFEST}---\n${table}`, {
    status: async () => ({ ...status }) as never,
  });
  const has = (key: string) => existsSync(join(state.bindingsDirectory, "app", key));
  expect([has("password"), has("combined-password")]).toEqual([true, false]);
  status.featureLevel = 6;
  await waitFor(() => has("combined-password"));
  stopping.abort();
  await ended;
});
