/** Tests the replies of commands whose other tests need redis-server, or that are only aliases and refusals. */

import { expect, onTestFinished, test } from "vitest";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";

const LIBRARY =
  "#!lua name=lib\nredis.register_function{function_name='peek', flags={'no-writes'}, callback=function(keys) return redis.call('GET', keys[1]) end}";
const READ = "return redis.call('GET', KEYS[1])";
const errorOf = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });

async function connect() {
  const cluster = await startThreeNodes({ tables: [{ name: "default", slots: 4, leaders: "Together" }] });
  const client = await RespClient.connect(cluster.node(0).port);
  onTestFinished(() => client.close());
  return { cluster, client };
}

test.each([
  ["ACL LOAD", errorOf(/ACL file/)],
  ["ACL SAVE", errorOf(/ACL file/)],
  ["ACL GENPASS 32", expect.stringMatching(/^[0-9a-f]{8}$/)],
  ["CLUSTER FAILOVER", errorOf(/edit its manifest/)],
  ["CLUSTER FORGET x", errorOf(/edit its manifest/)],
  ["CLUSTER REPLICATE x", errorOf(/edit its manifest/)],
  ["CLUSTER RESET", errorOf(/edit its manifest/)],
  ["CLUSTER LINKS", []],
  ["COMMAND GETKEYSANDFLAGS GET k", [["k", ["RO", "access"]]]],
  ["LOLWUT", expect.stringMatching(/ver/)],
  ["MEMORY MALLOC-STATS", expect.any(String)],
  ["MEMORY PURGE", "OK"],
  ["MEMORY STATS", expect.arrayContaining(["total.allocated"])],
  ["CLIENT REPLY ON", "OK"],
  ["SCRIPT DEBUG NO", "OK"],
  ["QUIT", "OK"],
  ["PUNSUBSCRIBE a*", ["punsubscribe", "a*", 0]],
])("%s", async (line, reply) => {
  const { client } = await connect();
  expect(await client.call(line)).toEqual(reply);
});

test.each([
  ["CONFIG", "GET"],
  ["FUNCTION", "LOAD"],
  ["LATENCY", "HISTOGRAM"],
  ["MEMORY", "USAGE"],
  ["MODULE", "LIST"],
  ["PKCLUSTER", "MYID"],
  ["PUBSUB", "NUMPAT"],
  ["SCRIPT", "EXISTS"],
  ["SLOWLOG", "LEN"],
  ["XGROUP", "CREATE"],
  ["XINFO", "STREAM"],
])("%s HELP describes %s", async (name, subcommand) => {
  const { client } = await connect();
  expect(await client.call(`${name} HELP`)).toContainEqual(expect.stringMatching(`^${subcommand}`));
});

test("not even the administrator can load or unload a module", async () => {
  const { client } = await connect();
  expect(await client.call("AUTH admin root")).toBe("OK");
  for (const line of ["LOAD a.so", "LOADEX a.so", "UNLOAD a"])
    expect(await client.call(`MODULE ${line}`), line).toEqual(errorOf(/^ERR .*module/i));
});

test("COMMAND describes as many commands as COMMAND COUNT says", async () => {
  const { client } = await connect();
  expect(await client.call("COMMAND")).toHaveLength((await client.call("COMMAND COUNT")) as number);
});

test("the aliases of CLUSTER's subcommands give the same replies", async () => {
  const { client } = await connect();
  const id = await client.call("CLUSTER MYID");
  expect(await client.pipeline("PKCLUSTER MYID", "PKCLUSTER INFO", "PKCLUSTER NODES")).toEqual(
    await client.pipeline("CLUSTER MYID", "CLUSTER INFO", "CLUSTER NODES"),
  );
  const replicas = await client.call(`CLUSTER REPLICAS ${id}`);
  expect(replicas).toBeInstanceOf(Array);
  expect(await client.pipeline(`CLUSTER SLAVES ${id}`, `CLUSTER COUNT-FAILURE-REPORTS ${id}`)).toEqual([replicas, 0]);
});

test("a Standalone table's Sentinel describes itself, and refuses changes", async () => {
  const { cluster, client } = await connect();
  cluster.changeTable("default", { clientRouting: "Standalone" });
  expect(await client.call("SENTINEL MYID")).toBe(await client.call("PKCLUSTER MYID"));
  expect(await client.call("SENTINEL HELP")).toContainEqual(expect.stringMatching(/^CKQUORUM/));
  expect(await client.call("SENTINEL CKQUORUM default")).toMatch(/^OK 3 /);
  expect(await client.call("SENTINEL SLAVES default")).toEqual(await client.call("SENTINEL REPLICAS default"));
  for (const line of [
    "FAILOVER default",
    "MONITOR m 127.0.0.1 1 2",
    "REMOVE default",
    "RESET *",
    "SET default quorum 1",
  ])
    expect(await client.call(`SENTINEL ${line}`), line).toEqual(errorOf(/edit its manifest/));
});

test("the read-only forms run scripts and functions, and a library survives its dump", async () => {
  const client = (await openNodes()).client(0);
  await client.pipeline("SET k v", ["FUNCTION", "LOAD", LIBRARY]);
  const sha = await client.call(["SCRIPT", "LOAD", READ]);
  expect(await client.pipeline(["EVAL_RO", READ, "1", "k"], `EVALSHA_RO ${sha} 1 k`)).toEqual(["v", "v"]);
  const dump = (await client.call("FUNCTION DUMP")) as string;
  expect(await client.pipeline("FUNCTION DELETE lib", "FUNCTION LIST")).toEqual(["OK", []]);
  expect(await client.call(["FUNCTION", "RESTORE", Buffer.from(dump, "latin1")])).toBe("OK");
  expect(await client.call("FCALL_RO peek 1 k")).toBe("v");
});

test("PIKA EXPIRING counts the keys with an expiry, and COMPACT keeps them", async () => {
  const client = (await openNodes()).client(0);
  await client.pipeline("SET a 1 EX 1000", "SET b 1 EX 1000", "SET c 1");
  expect(await client.pipeline("PIKA EXPIRING", "COMPACT", "DBSIZE")).toEqual([2, "OK", 3]);
});

test.each(["PIKA LOGS", "PIKA HISTORY"])("%s changes with a write", async (command) => {
  const client = (await openNodes()).client(0);
  const before = await client.call(command);
  expect(await client.pipeline("GET a", command)).toEqual([null, before]);
  await client.call("SET a 1");
  expect(await client.call(command)).not.toEqual(before);
});
