import { Readable } from "node:stream";
import { expect, test } from "vitest";
import type { PutTableRequest } from "../../../../node/meta/api/manager-api.ts";
import type { MomentCheck, Promotion, StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { putPromotion } from "../../../../operator/cli/standby/put-promotion.ts";
import { runPromote } from "../../../../operator/cli/standby/run-promote.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";

const PROMOTED: StandbyStatus = { state: "Promoted", reachedMs: 5000 };

function setUp({ promote, owner = "local/demo" }: { promote?: Promotion; owner?: string } = {}) {
  const replicaOf = { url: "s3://east", table: "orders", delaySeconds: 0, promote };
  const table = {
    owner,
    generation: 4,
    spec: { ...tableSpec(), replicaOf },
    standby: { state: "Following", reachedMs: 1000 } as StandbyStatus | undefined,
  };
  const node = { name: "a", state: "active" as const, isAlive: true, knownEpoch: 7 };
  const answers = { check: { isAnswered: true } as MomentCheck };
  const managers = {
    table: async () => table,
    status: async () => ({ epoch: 7 }),
    checkPromotion: async () => answers.check,
    nodes: async () => [node],
    putTable: async (_name: string, request: PutTableRequest) => Object.assign(table, request),
  };
  const clock = new VirtualClock();
  const lines: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => lines.push(text) });
  const deps = { output, clock, signal: new AbortController().signal };
  const cluster = {
    connectManagers: async () => managers,
    requestPromotion: (name: string, promotion: Promotion) => putPromotion(managers, { table: name, promotion }, deps),
  };
  /** @param typed the text that the user enters at the confirmation prompt. */
  const run = (
    promotion: Promotion,
    {
      typed = "",
      hasMoment = Object.keys(promotion).length > 0,
      expiries = undefined as "keep" | "shift" | undefined,
    } = {},
  ) => {
    const stdin = Object.assign(Readable.from([typed]), { isTTY: typed !== "" });
    const options = { table: "copy", promotion, hasMoment, expiries, isConfirmed: false };
    return runPromote(cluster, options, { ...deps, stdio: { stdin } }).catch((error: Error) => error.message);
  };
  return { table, answers, node, clock, run, said: () => lines.join("") };
}

test("promote returns only once the nodes know that the table accepts writes, and prints problems while it waits", async () => {
  const { table, node, clock, run, said } = setUp();
  const running = run({ backup: "switch" });
  await clock.advanceAsync(500);
  expect(table).toMatchObject({ generation: 4, spec: { replicaOf: { promote: { backup: "switch" } } } });
  table.standby = { state: "Promoting", problem: { reason: "NoBackup", message: "no such backup yet" } };
  await clock.advanceAsync(500);
  expect(said(), "it may be about an earlier request").not.toContain("no such backup");
  await clock.advanceAsync(1000);
  [table.standby, node.knownEpoch] = [PROMOTED, 6];
  await clock.advanceAsync(500);
  expect(said()).toMatch(/nothing fences the old primary.*promoting\nwaiting: no such backup yet\n$/s);
  node.knownEpoch = 7;
  await clock.advanceAsync(500);
  expect(await running).toEqual({ isComplete: true });
  expect(said()).toMatch(/takes writes.*1970-01-01T00:00:05.000Z\n.*promote to \{backup: "switch"\}/);
});

test("rerunning `promote` still warns that the promoted table may lack data, and reports the promotion as incomplete", async () => {
  const { table, run, said } = setUp({ promote: {} });
  table.standby = { ...PROMOTED, shortfall: { reason: "StoreUnreachable", message: "the store did not answer" } };
  expect(await run({})).toEqual({ isComplete: false });
  expect(said()).toContain("warning: it may lack data: the store did not answer");
  expect(await run({ backup: "other" })).toMatch(/promoted by another request/);
});

test("rerunning a stuck promote keeps the earlier target time, unless the rerun specifies a new target", async () => {
  const { table, clock, run } = setUp({ promote: { timeMs: 900 } });
  table.standby = { state: "Promoting", problem: { reason: "PromotionPassed", message: "it has later writes" } };
  for (const [hasMoment, promote] of [
    [false, { timeMs: 900, acceptsLoss: true }],
    [true, { acceptsLoss: true }],
  ] as const) {
    const running = run({ acceptsLoss: true }, { hasMoment });
    await clock.advanceAsync(7000);
    expect(await running).toMatch(/not promoted yet: it has later writes\nThe request stays/);
    expect(table.spec.replicaOf.promote).toEqual(promote);
  }
});

test("promote sends no request if the user does not confirm, the target time is in the future, or the operator owns the table", async () => {
  const { table, clock, run } = setUp();
  expect(await run({}, { typed: "yes\n" })).toMatch(/not confirmed/);
  expect(await run({ timeMs: clock.wallMs() + 3_600_000 })).toMatch(/is in the future/);
  table.owner = "0f0e0d0c-0b0a-0908-0706-050403020100";
  expect(await run({}, { typed: "copy\n" })).toMatch(/run `kubectl pika promote copy`/);
  table.standby = undefined;
  expect(await run({})).toMatch(/is not a standby/);
  expect(table.spec.replicaOf.promote).toBeUndefined();
});

test.each([
  ["PromotionPassed", 0],
  ["TimeOutsideWindow", 0],
  ["BackupNotFound", 46_000],
])(
  "promote changes nothing if its preliminary check of the target time or backup reports %s",
  async (reason, waitMs) => {
    const { table, answers, clock, run } = setUp();
    answers.check = { isAnswered: true, problem: { reason, message: "it cannot be reached" } };
    const running = run({ backup: "swtich" });
    await clock.advanceAsync(waitMs);
    expect(await running).toBe("table copy cannot be promoted: it cannot be reached\nNothing was changed.");
    expect(table.spec.replicaOf.promote).toBeUndefined();
  },
);

test("promote waits while the replicator reports that the backup is missing, but only warns if no replicator answers", async () => {
  for (const problem of [{ reason: "BackupNotFound", message: "no such backup yet" }, undefined]) {
    const { table, answers, clock, run, said } = setUp();
    answers.check = { isAnswered: problem !== undefined, problem };
    void run({ backup: "switch" });
    await clock.advanceAsync(5000);
    expect(table.spec.replicaOf.promote).toBeUndefined();
    answers.check = { isAnswered: problem !== undefined };
    await clock.advanceAsync(6000);
    expect(table.spec.replicaOf.promote).toEqual({ backup: "switch" });
    expect(said()).toContain(problem ? "waiting: no such backup yet" : "problem: the moment could not be checked");
  }
});

test("a rerun of promote without --expiries keeps the earlier value", async () => {
  const { table, clock, run, said } = setUp({ promote: { timeMs: 900, expiries: "drop" } });
  void run({ timeMs: 950 });
  await clock.advanceAsync(500);
  expect(table.spec.replicaOf.promote).toEqual({ timeMs: 950, expiries: "drop" });
  const running = run({}, { expiries: "keep" });
  await clock.advanceAsync(500);
  expect(table.spec.replicaOf.promote).toEqual({ timeMs: 950 });
  table.standby = { ...PROMOTED, expired: { keyCount: 1200, fieldCount: 1 } };
  await clock.advanceAsync(500);
  expect(await running).toEqual({ isComplete: true });
  expect(said()).toMatch(/will be gone; --expiries shift keeps them.*left out 1,200 keys and 1 hash field whose/s);
  expect(await run({}, { expiries: "shift" })).toMatch(/promoted by another request, with other --expiries/);
});
