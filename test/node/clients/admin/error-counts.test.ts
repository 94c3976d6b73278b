import { expect, it } from "vitest";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";

it("INFO shows an error that begins with a stored value only to its table and to the administrator", async () => {
  const cluster = await startThreeNodes({ nodeCount: 1 });
  const [owner, other] = [await cluster.owner(), await cluster.client()];
  await owner.pipeline(
    "SET k TOKEN123",
    ["EVAL", "return redis.error_reply(redis.call('GET', KEYS[1]) .. ' x')", "1", "k"],
    "NO",
  );
  await other.call("NO");
  for (const line of ["INFO everything", ["EVAL", "return redis.call('INFO', 'errorstats')", "0"]]) {
    expect(await owner.call(line)).toContain("errorstat_TOKEN123:count=1");
    expect(await other.call(line)).not.toContain("TOKEN123");
    expect(await other.call(line)).toContain("errorstat_ERR:count=1");
  }
  const admin = await cluster.client(0, "AUTH admin root");
  expect(await admin.call("INFO errorstats")).toContain("errorstat_TOKEN123:count=1\r\nerrorstat_ERR:count=2");
});
