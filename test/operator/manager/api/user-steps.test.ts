/** Tests users and quotas through the manager's API and its metadata store. */

import { expect, test } from "vitest";
import { randomHex } from "../../../../node/base/auth/mac.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { UserChange } from "../../../../node/meta/api/users-api.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

const reader = (rules: string) => [{ name: "reader", rules, passwordHashes: ["a".repeat(64)] }];
const set = (name: string, ...words: string[]): UserChange => ({ action: "set", name, words });
const refusal = (code: string, text: string) => ({ error: { code, message: expect.stringContaining(text) } });
const relay = (cluster: ScriptedBackup, change: UserChange, over: object = {}) =>
  cluster.play.post("/v1/users", { id: randomHex(16), table: cluster.sent().id, knownEpoch: 0, change, ...over });
const namesOf = (cluster: ScriptedBackup) => cluster.sent().users?.map(({ name }) => name);

const NEW_FIELDS: readonly Partial<TableSpec>[] = [
  { users: reader("+get") },
  { quota: { maxBytes: 1 } },
  { redisVersion: "7.4" },
  { clientRouting: "Standalone" },
];

test("an ACL change is stored with its id, so the next manager does not apply it again", async () => {
  const cluster = await ScriptedBackup.start(undefined, { users: reader("+get") });
  const id = randomHex(16);
  const first = await relay(cluster, set("job", "(+get ~a)"), { id });
  expect(first).toEqual({ epoch: cluster.play.state.epoch, deletedCount: 0 });
  const before = cluster.sent().users;
  await cluster.play.elect();
  expect(await relay(cluster, set("job", "(+get ~a)"), { id })).toEqual(first);
  await cluster.putTable("t", { users: reader("+get") });
  expect(cluster.sent().users).toEqual(before);
  expect(cluster.table()).toMatchObject({ dynamicUsers: ["job"], spec: { users: reader("+get") } });
});

test("the reply to an ACL change waits at most a second for the other nodes to apply it", async () => {
  const cluster = await ScriptedBackup.start();
  const { play } = cluster;
  const { epoch } = (await relay(cluster, set("a"))) as { epoch: number };
  for (const node of [0, 1]) expect(play.session.heartbeats.of(play.node(node).nodeId)?.knownEpoch).toBe(epoch);
  play.node(1).reachesManager = false;
  const startMs = play.clock.monotonicMs();
  expect(await relay(cluster, set("b"))).toMatchObject({ deletedCount: 0 });
  expect(play.clock.monotonicMs() - startMs).toBeGreaterThanOrEqual(1000);
  expect(play.clock.monotonicMs() - startMs).toBeLessThan(1200);
});

test("after a metadata restore, the manager refuses ACL changes until it has recovered the current users from the nodes", async () => {
  const cluster = await ScriptedBackup.start();
  await relay(cluster, set("deleted"));
  const restoreMetadata = await cluster.play.copyMetadata();
  await relay(cluster, { action: "delete", names: ["deleted"] });
  await relay(cluster, set("later"));
  const spec = Object.assign({}, ...NEW_FIELDS);
  await cluster.putTable("t", spec);
  const before = cluster.sent();
  expect(await relay(cluster, set("early"), { knownEpoch: cluster.play.state.epoch + 1 })).toMatchObject(
    refusal("ManagerSettling", "restored"),
  );
  await restoreMetadata();
  expect(cluster.sent()).toEqual(before);
  expect(namesOf(cluster)).toEqual(["later", "reader"]);
  expect(cluster.table().spec).toMatchObject({ ...spec, users: [{ name: "reader" }] });
});

test("a flood of ACL changes is rate-limited for its own table only", async () => {
  const cluster = await ScriptedBackup.start();
  await cluster.putTable("other");
  const large = (i: number) => set(`u${i % 15}`, "reset", `~${i}${"k".repeat(4000)}`);
  let count = 0;
  while (count < 200 && !("error" in (await relay(cluster, large(count))))) count++;
  expect(await relay(cluster, large(count))).toMatchObject(refusal("TooManyChanges", "too often"));
  expect(await relay(cluster, set("a"), { table: cluster.sent("other").id })).toMatchObject({ deletedCount: 0 });
  await cluster.play.pass(1000);
  expect(await relay(cluster, large(count))).toMatchObject({ deletedCount: 0 });
});
