import { expect, it } from "vitest";
import type { LogFields } from "../../../../node/base/log.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { ADMIN_CONNECTIONS, MAX_WAITING } from "../../../../node/clients/connection/login-door.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const REFUSED = "-ERR max number of clients reached\r\n";

/** Starts a node whose `maxclients` is used up by the clients of one table. */
async function startFull(adminPassword?: string): Promise<{ own: Harness; first: RespClient; lines: LogFields[] }> {
  const lines: LogFields[] = [];
  const harness = await openHarness({
    server: { maxClients: 2 },
    log: { ...silentLogger, warn: (fields) => lines.push(fields) },
    ...(adminPassword === undefined ? {} : { adminPassword }),
  });
  const [first, second] = [await harness.client(), await harness.client()];
  for (const client of [first, second]) await client.send(command("PING")).expect("+PONG\r\n");
  return { own: harness, first, lines };
}

it.each([
  ["AUTH", [command("AUTH", "admin", "root")], "+OK\r\n"],
  ["HELLO", [command("HELLO", 3, "AUTH", "admin", "root", "SETNAME", "ops")], "%7\r\n"],
  ["a login that arrives in fragments", ["*3\r\n$4\r\nAUTH\r\n$5\r\nad", "min\r\n$4\r\nroot\r\n"], "+OK\r\n"],
  ["an inline command", ["auth admin root\r\n"], "+OK\r\n"],
])("the administrator can log in and pipeline commands beyond maxclients, using %s", async (_how, pieces, reply) => {
  const { own, first } = await startFull("root");
  const admin = await own.client();
  for (const piece of pieces.slice(0, -1)) {
    admin.send(piece);
    // A round trip on another connection ensures that the node has read this piece before the next one is sent.
    await first.send(command("PING")).expect("+PONG\r\n");
  }
  admin.send(pieces.at(-1) + command("CLIENT", "KILL", "TYPE", "normal") + command("PING"));
  await admin.expect(reply);
  await waitFor(() => admin.received.endsWith(":2\r\n+PONG\r\n"));
  await first.closed();
  await (await own.client()).send(command("PING")).expect("+PONG\r\n");
});

it("beyond maxclients, any client but the administrator is refused at its first command or after a short wait", async () => {
  const { own, lines } = await startFull("root");
  for (const sent of [
    command("PING"),
    command("AUTH", "root"),
    command("AUTH", "default", "root"),
    command("AUTH", "admin", "wrong"),
    command("HELLO", 3),
    command("HELLO", 9, "AUTH", "admin", "root"),
    "*3\r\n$4\r\nAUTH\r\n$5\r\nadmin\r\n$99999\r\n",
    "x".repeat(20_000),
  ]) {
    const client = await own.client();
    await client.send(sent).expect(REFUSED);
    client.socket.end();
    await client.closed();
  }
  expect(lines).toEqual([{ address: expect.stringMatching(/^127\.0\.0\.1:\d+$/), user: "admin" }]);
  const silent = await own.client();
  await silent.expect(REFUSED);
  const leaving = await own.client();
  leaving.socket.end();
  await leaving.expect(REFUSED);
  expect(own.nodes[0]?.server.clients.count).toBe(2);
  expect(own.nodes[0]?.server.statistics.rejectedConnections).toBe(10);
});

it("silent connections beyond maxclients do not lock out the administrator", async () => {
  const { own } = await startFull("root");
  const silent: RespClient[] = [];
  for (let i = 0; i < MAX_WAITING; i++) silent.push(await own.client());
  const admin = await own.client();
  await admin.send(command("AUTH", "admin", "root") + command("PING")).expect("+OK\r\n+PONG\r\n");
  await silent[0]?.expect(REFUSED);
});

it("only a limited number of admin connections is accepted beyond maxclients", async () => {
  const { own } = await startFull("root");
  for (let i = 0; i < ADMIN_CONNECTIONS; i++) {
    await (await own.client()).send(command("AUTH", "admin", "root")).expect("+OK\r\n");
  }
  await (await own.client()).expect(REFUSED);
});

it("without an admin password, a connection beyond maxclients is refused at once", async () => {
  const { own } = await startFull();
  await (await own.client()).expect(REFUSED);
});
