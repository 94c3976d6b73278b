import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { MAX_SHOWN_BYTES, quoteCommand } from "../../../../node/clients/admin/monitor-line.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { SteppingClock } from "../../../support/clocks/stepping-clock.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** Returns the monitor's next `count` lines, with each client address replaced by `@`. */
async function linesOf(monitor: RespClient, count: number): Promise<string[]> {
  return (await monitor.takePushes(count)).map((line) => String(line).replace(/127\.0\.0\.1:\d+/, "@"));
}

it("MONITOR shows each command of every node's clients once, with its database and with passwords redacted", async () => {
  const cluster = await startThreeNodes();
  const monitor = await cluster.client(0, "MONITOR");
  const client = await cluster.client(2, "SELECT 3", "MSET c 1 d 2", "SLOWLOG LEN", "AUTH default secret");
  await client.pipeline("NONSENSE", "HELLO 2 AUTH default secret SETNAME n");
  await client.call(["ECHO", 'a "\\\r\n\t\x07\b\x00\xff']);
  expect(await linesOf(monitor, 5)).toEqual([
    '[3 @] "SELECT" "3"',
    '[3 @] "MSET" "c" "1" "d" "2"',
    '[3 @] "AUTH" "(redacted)" "(redacted)"',
    '[3 @] "HELLO" "2" "AUTH" "(redacted)" "(redacted)" "SETNAME" "n"',
    String.raw`[3 @] "ECHO" "a \"\\\r\n\t\a\b\x00\xff"`,
  ]);
});

it.each(["b", "c"])("MONITOR shows the commands of a transaction only if they ran (key %s)", async (key) => {
  const cluster = await startThreeNodes();
  const monitor = await cluster.client(0, "MONITOR");
  const watched = [`WATCH ${key}`, "MULTI", `GET ${key}`, "EXEC"];
  await cluster.client(0, ...watched.slice(1), ...watched, ...watched.toSpliced(1, 0, `SET ${key} 1`));
  const names = (await linesOf(monitor, 11)).map((line) => line.split('"')[1]);
  expect(names.join(" ")).toBe("MULTI GET EXEC WATCH MULTI GET EXEC WATCH SET MULTI EXEC");
});

it.each(["b", "c"])("MONITOR shows a script's commands once even if the script is restarted (key %s)", async (key) => {
  const cluster = await startThreeNodes({ clock: new SteppingClock() });
  const monitor = await cluster.client(0, "MONITOR");
  const client = await cluster.client(0);
  // The loop exceeds the time limit of one event-loop iteration, so the script is rolled back and rerun in slices.
  await client.call(["EVAL", "redis.call('incr', KEYS[1]) for i = 1, 3e6 do end redis.call('ping')", "1", key]);
  expect(cluster.node(key === "b" ? 0 : 1).calls.scripting.runner.longCount).toBe(1);
  const [script, ...called] = await linesOf(monitor, 3);
  expect(script).toContain('"EVAL"');
  expect(called).toEqual([`[0 lua] "incr" "${key}"`, '[0 lua] "ping"']);
});

it("MONITOR shows only the tables that the connection may access, and all tables to the administrator", async () => {
  const cluster = await startThreeNodes();
  const plain = await cluster.client(0, "MONITOR");
  const ofOrders = await cluster.client(0, "AUTH orders pw", "MONITOR");
  const admin = await cluster.client(2, "AUTH admin root", "MONITOR");
  await cluster.client(1, "AUTH admin root", "SELECT orders", "GET secret", "SELECT open", "GET end");
  expect(await linesOf(plain, 1)).toEqual(['[0 open:@] "GET" "end"']);
  expect((await linesOf(ofOrders, 2)).slice(-2)).toEqual(['[0 @] "GET" "secret"', '[0 open:@] "GET" "end"']);
  expect(await linesOf(admin, 5)).toContain('[0 orders:@] "GET" "secret"');
});

it("SLOWLOG and CLIENT LIST show only the tables that the connection may access", async () => {
  const cluster = await startThreeNodes({ server: { slowLogMicros: 0 } });
  await cluster.client(0, "AUTH orders pw", "CLIENT SETNAME of-orders");
  await cluster.client(0, "SELECT open", "CLIENT SETNAME of-open");
  for (const [login, names] of [
    ["PING", ["of-open"]],
    ["AUTH orders pw", ["of-open", "of-orders"]],
    ["AUTH admin root", ["of-open", "of-orders"]],
  ] as const) {
    const client = await cluster.client(0, login);
    for (const line of ["SLOWLOG GET -1", "CLIENT LIST"]) {
      expect([...new Set(JSON.stringify(await client.call(line)).match(/of-\w+/g))].sort(), line).toEqual(names);
    }
  }
});

it("SLOWLOG shows only the administrator its own non-data commands and the commands sent before a login", async () => {
  const cluster = await startThreeNodes({ server: { slowLogMicros: 0 } });
  await cluster.client(0, "CLIENT SETNAME of-orders", "AUTH orders pw");
  const admin = await cluster.client(0, "AUTH admin root", "ECHO of-admin", "GET of-default");
  const namesFor = async (client: RespClient) =>
    new Set(JSON.stringify(await client.call("SLOWLOG GET -1")).match(/of-\w+/g));
  expect(await namesFor(await cluster.client(0))).toEqual(new Set(["of-default"]));
  expect(await namesFor(admin)).toEqual(new Set(["of-default", "of-admin", "of-orders"]));
});

it("MONITOR works for the administrator of a cluster without a table `default`", async () => {
  const cluster = await startThreeNodes({ tables: [{ name: "orders", slots: 4, password: "pw" }] });
  const monitor = await cluster.client(0, "AUTH admin root", "MONITOR");
  const admin = await cluster.client(1, "AUTH admin root");
  await cluster.client(1, "AUTH orders pw", "GET k");
  expect(await linesOf(monitor, 3)).toContain('[0 orders:@] "GET" "k"');
  for (const line of ["EVAL return 0", "SCRIPT LOAD return", "FUNCTION STATS", "SUBSCRIBE c", "PUBLISH c m"]) {
    expect(await admin.call(line), line).toEqual({ error: "ERR table 'default' does not exist" });
  }
});

it("other nodes feed a MONITOR again after their links reconnect, and stop after its RESET", async () => {
  const cluster = await startThreeNodes();
  const { nodes, links } = cluster;
  const activeCount = () => nodes.filter(({ server }) => server.observers.isActive).length;
  const monitor = await cluster.client(0, "MONITOR");
  expect(await monitor.call("GET a")).toEqual({ error: "ERR Replica can't interact with the keyspace" });
  expect(await (await cluster.client(0)).call("CLIENT LIST")).toContain("flags=O");
  links.disconnect();
  expect(activeCount()).toBe(1);
  await links.connect();
  await waitFor(() => activeCount() === 3);
  await monitor.call("RESET");
  await waitFor(() => activeCount() === 0);
});

it("a monitor gets the number of commands that a slow link dropped, and is closed if it stops reading", async () => {
  const memory = { clientBytes: 32 * 1024 * 1024, limitBytes: Number.POSITIVE_INFINITY };
  const cluster = await startThreeNodes({ server: { memory } });
  const monitor = await cluster.client(0, "MONITOR");
  const client = await cluster.client(1);
  const long = ["SET", "c", "x".repeat(MAX_SHOWN_BYTES)];
  const release = cluster.links.hold("requests");
  for (let i = 0; i < 12; i++) await client.call(long);
  release();
  const isReported = () =>
    monitor.pushes.some((line) => /^\[0 pika:0] "\(\d+ commands were not shown/.test(String(line)));
  await waitFor(async () => (await client.call("PING")) && isReported());
  monitor.socket.pause();
  const { clients } = cluster.node(0).server;
  while (clients.count > 0) await client.call(long);
});

it("MONITOR truncates a long command, and shows how many bytes and arguments are missing", () => {
  const quoted = quoteCommand(Argv.of("RPUSH", "x".repeat(MAX_SHOWN_BYTES), "a", "b"));
  expect(quoted.replace(/x+/, "x")).toBe('"RPUSH" "x... (8 more bytes)" "... (2 more arguments)"');
});

it("neither MONITOR nor SLOWLOG shows a password of the form `pika~<login>~<password>`", async () => {
  const cluster = await startThreeNodes({ server: { slowLogMicros: 0 } });
  const monitor = await cluster.client(0, "AUTH admin root", "MONITOR");
  const client = await cluster.client(2, "PING");
  const forms = ["AUTH #", "AUTH default #", "AUTH # x", "HELLO 2 AUTH default #", "HELLO 2 AUTH #", "HELLO AUTH #"];
  for (const password of ["pika~default~hunter2", "pika~hunter2"]) {
    for (const form of forms) await client.call(form.replace("#", password));
  }
  await client.pipeline("AUTH admin root", "ECHO done");
  await waitFor(() => JSON.stringify(monitor.pushes).includes("done"));
  expect(JSON.stringify(monitor.pushes)).toContain("(redacted)");
  for (const shown of [monitor.pushes, await client.call("SLOWLOG GET 100")]) {
    expect(JSON.stringify(shown)).toContain("done");
    expect(JSON.stringify(shown)).not.toMatch(/pika~|hunter2/);
  }
});
