/** Tests that a successful import into a table is durable, and what an import says about other targets. */

import { expect, onTestFinished, test } from "vitest";
import { finish, follow, newStateFile } from "../../support/backup/follow-bench.ts";
import { importBetween, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { importFile, key, rdbFile, saveFile, text } from "../../support/backup/rdb-files.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";

const KEYS = Array.from({ length: 50 }, (_, i) => `key-${i}`);

async function startSource() {
  const source = await startRedis();
  await source.send(KEYS.map((name) => ["SET", name, "new", "EX", "3600"]));
  return source;
}

test.each<[string, (url: string) => Promise<{ readonly result: boolean | string }>]>([
  ["an import from a server", async (url) => await importBetween((await startSource()).url, url)],
  [
    "an import from a file",
    (url) =>
      importFile(
        saveFile(
          rdbFile(
            10,
            KEYS.map((name) => key(name, ["00", text("new")])),
          ),
        ),
        url,
      ),
  ],
  [
    "import finish",
    async (url) => {
      const stateFile = newStateFile();
      await follow(await startSource(), { url }, { stateFile }).copied();
      return await finish(stateFile);
    },
  ],
])("after %s, a power cut takes nothing from an asynchronous table's leader or follower", async (_, run) => {
  const nodes = await new LinkedNodes().start();
  onTestFinished(() => nodes.stop());
  const { result } = await run(`redis://127.0.0.1:${nodes.node(2).port}`);
  const kept = await Promise.all([0, 1].map((index) => nodes.node(index).countAfterPowerCut()));
  expect([result, ...kept.map(({ keyCount }) => keyCount)]).toEqual([true, KEYS.length, KEYS.length]);
});

test.each(["shown", "hidden"])(
  "an import with --replace finds an overwrite that a %s failover has lost",
  async (how) => {
    const [source, target] = [await startSource(), await startTable()];
    await target.ask("SET", "key-7", "old");
    let epoch = 1;
    const url = await startProxy(target, (command) => {
      if (how === "hidden" && /CLUSTER INFO$/.test(command.join(" "))) return ["UNKNOWN"];
      if (command.join(" ") === "CLUSTER INFO") return ["ECHO", `cluster_current_epoch:${epoch}\r\npika_followers:0`];
      return command[0] === "RESTORE" && command[1] === "key-7" && epoch++ === 1 ? ["PING"] : command;
    });
    const { result } = await importBetween(source.url, url, { isReplacing: true });
    expect([result, await target.ask("GET", "key-7")]).toEqual([true, "new"]);
  },
);

test("if an asynchronous table refuses WAITAOF, an import is not complete, and --follow does not start", async () => {
  const source = await startSource();
  const startRefusing = async () =>
    await startProxy(await startTable(), (command) => (command[0] === "WAITAOF" ? ["UNKNOWN"] : command));
  const { result, text } = await importBetween(source.url, await startRefusing());
  expect([result, text]).toEqual([
    false,
    expect.stringContaining("not checked: whether the keys are on the target's disks"),
  ]);
  const following = follow(source, { url: await startRefusing() }, { stateFile: newStateFile() });
  expect(await following.result).toContain("--follow needs WAITAOF");
});

test.each([
  ["7.0.15", "yes", 1, "it lacks WAITAOF"],
  ["7.2.0", "no", 1, "it has no append-only file"],
  ["7.2.0", "yes", 0, "it has not synced within 10 s"],
  ["7.2.0", "yes", 1, undefined],
])("an import into Redis %s (appendonly %s, WAITAOF %i) notes: %s", async (version, appendOnly, count, reason) => {
  const [source, target] = await Promise.all([startSource(), startRedis("--appendonly", appendOnly)]);
  const writers = new Set<object>();
  const url = await startProxy(target, (command, connection) => {
    if (command[0] === "RESTORE") writers.add(connection);
    if (command.join(" ") === "INFO server") return ["ECHO", `redis_version:${version}\r\nredis_mode:standalone`];
    // Redis waits only for the writes of the connection that asks.
    return command[0] === "WAITAOF" && writers.has(connection) ? ["EVAL", `return {${count}, 0}`, "0"] : command;
  });
  const { result, text } = await importBetween(source.url, url);
  expect([result, /on its disk, because (.*);/.exec(text)?.[1]]).toEqual([true, reason]);
});
