import { join } from "node:path";
import { expect, test } from "vitest";
import { Journal, START } from "../../../migrate/import/journal.ts";
import { importBetween, startRedis } from "../../support/backup/import-bench.ts";
import { startHarness } from "../../support/nodes/server-harness.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const LITERAL = "pika~hunter2~x";

/** Starts a node with three password-protected tables, and returns its `host:port`. */
async function startTables(): Promise<string> {
  const tables = Object.entries({ default: LITERAL, orders: "x", carts: "y" }).map(([name, password]) => ({
    name,
    password,
    slots: 1,
  }));
  const harness = await startHarness({ tables });
  return `127.0.0.1:${harness.node(0).port}`;
}

test.each(["", "default"])(
  "an import resumes only if the combined password names the same table as before: URL user %j",
  async (user) => {
    const [redis, host] = await Promise.all([startRedis(), startTables()]);
    const stateFile = join(makeFolder(), "state.json");
    new Journal(`${redis.url} to redis://orders@${host}`, stateFile).write(START);
    const run = (password: string) =>
      importBetween(redis.url, `redis://${user}:${password}@${host}`, { stateFile, isDryRun: true });
    expect((await run("pika~carts~y")).result).toContain("another import");
    const { text } = await run("pika~orders~x");
    expect(text).toContain("resuming from");
    expect(text).toContain(`changes: redis://orders@${host}`);
  },
);

test("an import never prints part of a password that only looks like a combined password, or that the server rejects", async () => {
  const [redis, host] = await Promise.all([startRedis(), startTables()]);
  await redis.ask("ACL", "SETUSER", "default", `>${LITERAL}`, "-acl");
  const run = (password: string) =>
    importBetween(redis.url.replace("//", `//:${LITERAL}@`), `redis://:${password}@${host}`, { isDryRun: true });
  const runs = [await run(LITERAL), await run("pika~hunter2~wrong")];
  expect(runs.map(({ result }) => result)).toEqual([true, expect.stringContaining("WRONGPASS")]);
  expect(JSON.stringify(runs)).not.toContain("hunter2");
});
