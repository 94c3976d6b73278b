/** Tests that eviction pauses while a time-sliced script has locked the table. */

import { expect, test } from "vitest";
import { sendMany } from "../../support/clients/common-calls.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const VALUE = "v".repeat(1000);

test("back-to-back long read-only scripts do not starve writes that wait for eviction", async () => {
  const nodes = await openNodes({ quota: { maxBytes: 200_000, evictionPolicy: "allkeys-lru" } });
  const { runner } = nodes.node(0).calls.scripting;
  runner.stepLimitMs = () => 0;
  const client = nodes.client(0);
  await sendMany(client, 190, (i) => `SET old${i} ${VALUE}`);
  const scriptReplies = new Set<unknown>();
  let isOver = false;
  const readers = Array.from({ length: 4 }, async () => {
    const reader = nodes.client(0);
    while (!isOver) scriptReplies.add(await reader.call(["EVAL_RO", "for i = 1, 200000 do end return 1", "0"]));
  });
  await waitFor(() => runner.longCount > readers.length, { what: "the scripts to run in slices" });
  const writes = sendMany(client, 40, (i) => `SET k${i} ${VALUE}`).finally(() => (isOver = true));
  try {
    await waitFor(() => isOver, { what: "the writes to be answered" });
  } finally {
    isOver = true;
    await Promise.all([...readers, writes]);
  }
  expect([new Set(await writes), scriptReplies]).toEqual([new Set(["OK"]), new Set([1])]);
  expect(nodes.complaints).toEqual([]);
});
