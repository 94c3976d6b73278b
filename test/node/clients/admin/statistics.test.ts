import { describe, expect, it } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** Returns the fields of one INFO section, by name. */
async function info(own: Harness, node: number, section: string): Promise<Record<string, string>> {
  const client = await own.client(node);
  client.send(command("INFO", section));
  await client.until(() => client.received.endsWith("\r\n\r\n"));
  client.socket.destroy();
  const lines = client.received.split("\r\n").filter((line) => line.includes(":"));
  return Object.fromEntries(lines.map((line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1)]));
}

const calls = (line: string | undefined) => /^calls=(\d+)/.exec(line ?? "")?.[1];

describe("statistics count each command once, at the client's node", () => {
  const names = Array.from({ length: 90 }, (_, i) => `key${i}`);

  it.each([1, 3])("for single-key, multi-key and table-wide commands (%i nodes)", async (nodeCount) => {
    const own = await openHarness({ nodeCount });
    const client = await own.client();
    client.send(names.map((name) => command("SET", name, 1) + command("GET", name)).join(""));
    await client.expect("+OK\r\n$1\r\n1\r\n".repeat(names.length));
    await client.send(command("MGET", ...names)).expect(`*90\r\n${"$1\r\n1\r\n".repeat(90)}`);
    await client.send(command("DBSIZE")).expect(":90\r\n");
    expect(own.nodes.map(({ server }) => server.statistics.commandCount)).toEqual([
      182,
      ...new Array(nodeCount - 1).fill(0),
    ]);
    const stats = await info(own, 0, "commandstats");
    expect([stats.cmdstat_set, stats.cmdstat_get, stats.cmdstat_mget, stats.cmdstat_dbsize].map(calls)).toEqual([
      "90",
      "90",
      "1",
      "1",
    ]);
    expect(stats.cmdstat_set).toMatch(/^calls=90,usec=[1-9]\d*,usec_per_call=.*,rejected_calls=0,failed_calls=0$/);
    expect(Object.keys(await info(own, nodeCount - 1, "commandstats")).includes("cmdstat_get")).toBe(nodeCount === 1);
  });

  it.each([0, 1])("for failed commands, transactions and blocked commands (node %i)", async (node) => {
    const own = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
    const client = await own.client(node);
    await client.send(command("SET", "text", "a")).expect("+OK\r\n");
    const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
    await client.send(command("LPUSH", "text", 1)).expect(wrongType);
    client.send(command("MULTI") + command("GET", "text") + command("INCR", "text") + command("EXEC"));
    await client.expect(
      "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\na\r\n-ERR value is not an integer or out of range\r\n",
    );
    client.send(command("MULTI") + command("GET", "text") + command("DISCARD"));
    await client.expect("+OK\r\n+QUEUED\r\n+OK\r\n");
    client.send(command("BLPOP", "list", 0));
    const other = await own.client(1 - node);
    await waitFor(() => own.nodes[node]?.server.clients.blockedCount === 1, { what: "a blocked client" });
    await other.send(command("RPUSH", "list", "x")).expect(":1\r\n");
    await client.expect("*2\r\n$4\r\nlist\r\n$1\r\nx\r\n");
    await client.send(command("GET")).expect("-ERR wrong number of arguments for 'get' command\r\n");
    const stats = await info(own, node, "commandstats");
    expect(
      Object.fromEntries(
        Object.entries(stats).map(([name, line]) => [
          name.slice(8),
          line.replace(/,usec=[^,]*,usec_per_call=[^,]*/, ""),
        ]),
      ),
    ).toEqual({
      set: "calls=1,rejected_calls=0,failed_calls=0",
      lpush: "calls=1,rejected_calls=0,failed_calls=1",
      multi: "calls=2,rejected_calls=0,failed_calls=0",
      get: "calls=1,rejected_calls=0,failed_calls=0",
      incr: "calls=1,rejected_calls=0,failed_calls=1",
      exec: "calls=1,rejected_calls=0,failed_calls=0",
      discard: "calls=1,rejected_calls=0,failed_calls=0",
      blpop: "calls=1,rejected_calls=0,failed_calls=0",
    });
    expect(await info(own, node, "errorstats")).toEqual({ errorstat_WRONGTYPE: "count=1", errorstat_ERR: "count=2" });
    const elsewhere = await info(own, 1 - node, "commandstats");
    expect(Object.keys(elsewhere)).toEqual(["cmdstat_rpush"]);
  });
});
