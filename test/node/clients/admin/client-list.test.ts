import { expect, it } from "vitest";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const OPEN = { name: "default", slots: 1 };
const ORDERS = { name: "orders", slots: 1, password: "secret" };
const SESSIONS = { name: "sessions", slots: 1 };
const NAMING = command("CLIENT", "SETNAME", "pool") + command("CLIENT", "SETINFO", "LIB-NAME", "lib");

/** Returns the connection ids that CLIENT LIST shows to `client`. */
async function seenBy(client: RespClient): Promise<readonly string[]> {
  const list = String(await client.ask("CLIENT", "LIST"));
  return [...list.matchAll(/\bid=(\d+)/g)].map(([, id]) => id as string).sort();
}

it("clients of the table `default` cannot list, pause or kill a connection that has sent only handshake commands", async () => {
  const own = await openHarness({ tables: [OPEN, ORDERS], adminPassword: "root" });
  const [killer, orders, admin, worker] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  await worker.send(command("PING")).expect("+PONG\r\n");
  await orders.send(command("HELLO", 2)).expect("*14\r\n");
  await orders.takeThrough("*0\r\n");
  await admin.send(NAMING).expect("+OK\r\n+OK\r\n");
  expect(await seenBy(killer)).toEqual(["1", "4"]);
  await killer.send(command("CLIENT", "KILL", "TYPE", "normal")).expect(":1\r\n");
  await worker.closed();
  await killer.send(command("CLIENT", "PAUSE", 100_000)).expect("+OK\r\n");
  await orders
    .send(NAMING + command("AUTH", "orders", "secret") + command("PING"))
    .expect("+OK\r\n+OK\r\n+OK\r\n+PONG");
  await admin.send(NAMING + command("AUTH", "admin", "root") + command("PING")).expect("+OK\r\n+OK\r\n+OK\r\n+PONG");
});

it("a connection without a login belongs to the table `default` from its first command after the handshake", async () => {
  const own = await openHarness({ tables: [OPEN, ORDERS, SESSIONS], adminPassword: "root" });
  const [first, second, silent, sessions, admin] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  await silent.send(NAMING).expect("+OK\r\n+OK\r\n");
  await second.send(NAMING + command("GET", "a")).expect("+OK\r\n+OK\r\n$-1\r\n");
  await sessions.send(command("AUTH", "sessions", "any")).expect("+OK\r\n");
  await admin.send(command("AUTH", "admin", "root")).expect("+OK\r\n");
  expect(await seenBy(first)).toEqual(["1", "2", "4"]);
  expect(await seenBy(sessions)).toEqual(["1", "2", "4"]);
  expect(await seenBy(admin)).toEqual(["1", "2", "3", "4", "5"]);
  await second.send(command("RESET")).expect("+RESET\r\n");
  expect(await seenBy(first)).toEqual(["1", "4"]);
});

it("without an admin password, clients of the table `default` can list, kill and pause only clients of passwordless tables", async () => {
  const own = await openHarness({ tables: [OPEN, ORDERS, SESSIONS] });
  const [governor, orders, sessions, login] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  await orders.send(command("AUTH", "orders", "secret")).expect("+OK\r\n");
  await sessions.send(command("SELECT", "sessions")).expect("+OK\r\n");
  expect(await seenBy(governor)).toEqual(["1", "3"]);
  await governor.send(command("CLIENT", "KILL", "USER", "orders")).expect("-ERR No such user 'orders'\r\n");
  await governor.send(command("CLIENT", "KILL", "ID", 2) + command("CLIENT", "UNBLOCK", 2)).expect(":0\r\n:0\r\n");
  await governor.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
  await orders.send(command("SET", "a", 1) + command("CLIENT", "PAUSE", 100_000)).expect("+OK\r\n+OK\r\n");
  sessions.send(command("SET", "a", 1));
  orders.send(command("PING"));
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 2);
  await governor.send(command("CLIENT", "UNPAUSE")).expect("+OK\r\n");
  await sessions.expect("+OK\r\n");
  await governor.send(command("CLIENT", "KILL", "TYPE", "normal")).expect(":1\r\n");
  await sessions.closed();
  expect(own.nodes[0]?.server.clients.blockedCount).toBe(1);
  await login.send(command("AUTH", "orders", "secret")).expect("+OK\r\n");
});

it("if no other table has a password, clients of the table `default` can list and kill all connections, as in Redis", async () => {
  for (const password of [undefined, "own"]) {
    const own = await openHarness({ tables: [password === undefined ? OPEN : { ...OPEN, password }, SESSIONS] });
    const [client, silent] = [await own.client(), await own.client()];
    if (password !== undefined) await client.send(command("AUTH", password)).expect("+OK\r\n");
    expect(await seenBy(client)).toEqual(["1", "2"]);
    await client.send(command("CLIENT", "KILL", "TYPE", "normal")).expect(":1\r\n");
    await silent.closed();
    await own.stop();
  }
});
