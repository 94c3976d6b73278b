import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { withSetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import { MIN_TERM_LEAP } from "../../../../node/meta/topology/voters.ts";
import { ScriptedReplicas } from "../../../support/replication/scripted-replicas.ts";

test("a candidate that has missed a leap of the term saves the writes that its fetch cuts", async () => {
  const cluster = await ScriptedReplicas.start({ isPair: true, isPrompt: true, slotCount: 1 });
  await cluster.crashNode(1, "kill");
  await cluster.run(0, "SET", "key", "only on the first leader");
  await cluster.pass(50);
  await cluster.crashNode(0, "kill");
  cluster.change(0, { leader: 1, term: 2 * MIN_TERM_LEAP });
  await cluster.startNode(1);
  await cluster.run(0, "SET", "key", "after the leap");
  await cluster.pass(50);
  const { replicas, term } = present(cluster.assignments[0], "the slot");
  const marked = replicas.map((replica, node) => withSetMark(replica, node === 1 ? "member" : "out"));
  cluster.change(0, { leader: 0, term: term + 1, replicas: marked });
  await cluster.heal();
  const saved = [...cluster.machine(0).disk.files.files].filter(([path]) => path.includes("/lost-writes/"));
  expect(saved.map(([, { synced }]) => synced.includes("only on the first leader"))).toEqual([true]);
});
