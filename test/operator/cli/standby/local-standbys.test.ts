import { expect, test } from "vitest";
import { replicatorOptions } from "../../../../backup/standby/replicator-options.ts";
import { present } from "../../../../node/base/assert.ts";
import { flagName } from "../../../../node/base/options.ts";
import type { Promotion, StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { ProcessExit } from "../../../../operator/cli/local/exit-reason.ts";
import type { LocalPlan } from "../../../../operator/cli/local/plan.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { type ProcessSpec, Supervisor } from "../../../../operator/cli/local/supervisor.ts";
import { LocalStandbys } from "../../../../operator/cli/standby/local-standbys.ts";
import { declareLocalStandby } from "../../../../operator/cli/standby/standby-declaration.ts";
import { clusterText, planOf, secretText, tableText } from "../../../support/backup/backup-manifests.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const SOURCE = { url: "s3://east", table: "orders", delaySeconds: 0 };

function planWith(fields = "", { key = "sesame", url = SOURCE.url } = {}): LocalPlan {
  return planOf(
    clusterText(""),
    tableText("copy", `replicaOf: {url: "${url}", table: orders, credentialsSecretRef: {name: s}, ${fields}}`),
    secretText("s", { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: key }),
  );
}

function knownAs(standby: StandbyStatus, promote?: Promotion) {
  return { id: tableId(1), name: "copy", spec: { ...tableSpec(), replicaOf: { ...SOURCE, promote } }, standby };
}

function setUp() {
  const directory = makeFolder();
  const clock = new VirtualClock();
  const launched: ProcessSpec[] = [];
  const supervisor = new Supervisor({
    launch: (spec) => {
      const { promise: exited, resolve } = Promise.withResolvers<ProcessExit>();
      launched.push(spec);
      return { pid: 1, exited, kill: () => resolve({ code: 0, signal: null }) };
    },
    clock,
    random: () => 0,
    events: { onStart: () => {}, onExit: () => {} },
  });
  const world = { plan: planWith(), tables: [knownAs({ state: "Waiting" })] };
  const standbys = new LocalStandbys({
    supervisor,
    clock,
    state: new StateDirectory(directory, "demo"),
    manager: { tables: async () => world.tables },
    plan: () => world.plan,
  });
  const said = () => standbys.records.flatMap(({ lines }) => lines).join("\n");
  return { standbys, supervisor, clock, launched, world, said };
}

test("a local replicator restarts only if its archive credentials change or its table is recreated", async () => {
  const { standbys, supervisor, launched, world } = setUp();
  const steps = [
    [planWith(), 1],
    [planWith("delaySeconds: 5, promote: {}"), 1],
    [planWith("", { key: "other" }), 2],
    [planWith("", { url: "s3://refused" }), 2],
  ] as const;
  for (const [plan, startCount] of steps) {
    world.plan = plan;
    await standbys.reconcile();
    expect([launched.length, supervisor.names()]).toEqual([startCount, ["replicator-copy"]]);
  }
  Object.assign(world, { plan: steps[2][0], tables: [{ ...knownAs({ state: "Waiting" }), id: tableId(2) }] });
  await standbys.reconcile();
  expect(launched).toHaveLength(3);
  const { args, variables } = present(launched[0], "a process");
  expect(args.join(" ")).toMatch(/^replicate --table copy --source-table orders .*--url s3:..east/);
  expect(Object.keys(replicatorOptions).map((name) => `--${flagName(name)}`)).toEqual(
    expect.arrayContaining(args.filter((word) => word.startsWith("--"))),
  );
  expect([variables?.AWS_SECRET_ACCESS_KEY, args.includes("sesame")]).toEqual(["sesame", false]);
});

test.each([
  [
    "promoted",
    { tables: [knownAs({ state: "Promoted" }, { backup: "b" })] },
    /not undone.*to \{backup: "b"\}, or remove/,
  ],
  ["deleted", { tables: [] }, /^$/],
  ["removed from the manifests", { plan: planOf(clusterText("")) }, /has no replicator while the manifests lack it/],
])("the replicator is stopped when its table is %s", async (_, change, text) => {
  const { standbys, supervisor, world, said } = setUp();
  await standbys.reconcile();
  Object.assign(world, change);
  await standbys.reconcile();
  expect(supervisor.names()).toEqual([]);
  expect(said()).toMatch(text);
});

test("`apply --wait` shows the progress of a standby's initial copy, and reports a problem as a blocker only if it persists", async () => {
  const { standbys, clock, world } = setUp();
  const reported: unknown[] = [];
  const settled = standbys.settle((wait) => reported.push(wait), new AbortController().signal);
  world.tables = [knownAs({ state: "Waiting", problem: { reason: "X", message: "why" } })];
  await clock.advanceAsync(10_000);
  expect(reported.at(-1)).toEqual({ text: "standby copy: looking for its source in the archive: why" });
  await clock.advanceAsync(40_000);
  expect(reported.at(-1)).toMatchObject({ obstacle: "standby copy: why" });
  world.tables = [knownAs({ state: "Filling", copy: { cause: "Fill", doneSlots: 1, totalSlots: 2, copiedBytes: 9 } })];
  await clock.advanceAsync(1000);
  expect(reported.at(-1)).toEqual({ text: "standby copy: filling, 1/2 slots copied (9 B)" });
  world.tables = [knownAs({ state: "Following" })];
  await clock.advanceAsync(1000);
  await settled;
});

test("a manifest cannot undo a promotion, but can change one that has not finished", () => {
  const declare = (fields: string, known: Parameters<typeof declareLocalStandby>[2]) =>
    declareLocalStandby(tableSpec(), present(planWith(fields).tables[0], "a table"), known).replicaOf;
  const [promoting, promoted] = [{ state: "Promoting" }, { state: "Promoted" }] as const;
  expect(declare("", knownAs(promoting, { backup: "b" }))?.promote).toEqual({ backup: "b" });
  expect(declare("promote: {}", knownAs(promoting, { backup: "b" }))?.promote).toEqual({});
  expect(declare("promote: {}", knownAs(promoted, { backup: "b" }))?.promote).toEqual({ backup: "b" });
  expect(declare("", { spec: tableSpec(), standby: promoted })).toBeUndefined();
});

test.each([
  ["backup: {url: s3://b}", "{url: s3://b}", /spec.replicaOf: .*the standby itself/],
  ["", "{url: s3://b, credentialsSecretRef: {name: s}}", /spec.replicaOf.credentialsSecretRef: there is no Secret s/],
])(
  "a local cluster refuses an unusable `replicaOf`: cluster spec {%s}, replicaOf %s",
  (cluster, replicaOf, problem) => {
    expect(() => planOf(clusterText(cluster), tableText("copy", `replicaOf: ${replicaOf}`))).toThrow(problem);
  },
);
