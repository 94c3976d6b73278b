/** Tests which connections a change of passwords or users closes. */

import { beforeEach, expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { Access } from "../../../../node/clients/auth/access.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { type Harness, sha256, startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let cluster: Harness;
beforeEach(async () => {
  cluster = await startThreeNodes();
});

const connect = (...lines: string[]) => cluster.client(0, ...lines);
const setPasswords = (table: string, ...passwords: string[]) =>
  cluster.changeTable(table, { passwordHashes: passwords.map(sha256) });
const expectClosed = (...clients: RespClient[]) => Promise.all(clients.map((client) => client.closed()));

async function expectServed(...clients: RespClient[]): Promise<void> {
  for (const client of clients) expect(await client.call("EXISTS k")).toBe(0);
}

it.each([
  ["a table's password changes", ["AUTH orders pw"], () => setPasswords("orders", "new")],
  ["it changes for a combined password", ["AUTH pika~orders~pw"], () => setPasswords("orders", "new")],
  ["an open `default` gets a password", [], () => setPasswords("default", "new")],
  ["an open table gets another password than the given one", ["AUTH open any"], () => setPasswords("open", "new")],
  ["a selected table gets a password", ["AUTH orders pw", "SELECT open"], () => setPasswords("open", "pw")],
  ["a user is turned off", ["AUTH orders_app pw"], () => cluster.owner(1, "ACL SETUSER orders_app off")],
  ["a user's password changes", ["AUTH orders_app pw"], () => cluster.owner(1, "ACL SETUSER orders_app <pw >new")],
  ["the admin password changes", ["AUTH admin root"], () => cluster.topology.replace({ adminPasswordHashes: ["0"] })],
  ["the admin password is removed", ["AUTH admin root"], () => cluster.topology.replace({ adminPasswordHashes: [] })],
])("connections in every state are closed when %s", async (_, login, change) => {
  cluster.setRules("app", "+@all ~* &*");
  cluster.setRules("other", "+@all ~* &*");
  const states = ["GET a", "SUBSCRIBE c", "MONITOR", "CLIENT TRACKING on BCAST", "MULTI"];
  const closed = await Promise.all(states.map((line) => connect(...login, "HELLO 3", line)));
  closed.push((await connect(...login)).send("BLPOP c 0\r\n"));
  const bystander = await connect("AUTH orders_other pw");
  await waitFor(() => cluster.node(0).server.clients.blockedCount === 1);
  await change();
  await expectClosed(...closed);
  await expectServed(bystander);
});

it("a rotation closes a connection only when its password goes, unless it has logged in again", async () => {
  const [old, renewed] = [await connect("AUTH orders pw"), await connect("AUTH orders pw")];
  const admin = await connect("AUTH admin root");
  setPasswords("orders", "new", "pw");
  cluster.topology.replace({ adminPasswordHashes: ["new", "root"].map(sha256) });
  await expectServed(old, admin);
  expect(await renewed.call("AUTH orders new")).toBe("OK");
  await renewed.call("AUTH orders wrong");
  setPasswords("orders", "new");
  await expectClosed(old);
  await expectServed(renewed, admin);
});

it("a client that gave the future password to an open table stays when the table gets it, and when it loses it", async () => {
  const logins = ["AUTH open secret", "AUTH pika~open~secret", "HELLO 3 AUTH default secret"];
  const clients = await Promise.all(logins.map((line) => connect(line)));
  const unnamed = await connect();
  expect(await unnamed.pipeline("AUTH secret", "PING")).toEqual([
    { error: expect.stringMatching(/^ERR AUTH/) },
    "PONG",
  ]);
  for (const passwords of [["secret"], [], ["secret"]]) {
    for (const table of ["open", "default"]) setPasswords(table, ...passwords);
    await expectServed(...clients, unnamed);
  }
});

it("a user's connection stays while the user accepts its password, or any", async () => {
  const user = await cluster.user("+@all ~*");
  for (const rules of [">second", "nopass", ">pw"]) {
    await cluster.owner(1, `ACL SETUSER orders_app ${rules}`);
    await expectServed(user);
  }
  setPasswords("orders", "new");
  await expectServed(user);
});

it("a connection stays but loses a table that it has left, unless it is still subscribed there", async () => {
  const visit = (...lines: string[]) => connect("HELLO 3 AUTH orders pw", "SELECT open", ...lines, "SELECT orders");
  const [visitor, subscriber] = [await visit(), await visit("SUBSCRIBE c")];
  setPasswords("open", "new");
  await expectClosed(subscriber);
  expect(await visitor.pipeline("SELECT open", "PING")).toEqual([{ error: expect.stringMatching(/^NOPERM/) }, "PONG"]);
});

it("a connection that has not begun loses an open `default`, and can still log in", async () => {
  const client = await connect("CLIENT SETNAME new");
  setPasswords("default", "new");
  const replies = await client.pipeline("GET k", "AUTH orders pw");
  expect(replies).toEqual([{ error: "NOAUTH Authentication required." }, "OK"]);
});

it("a connection that got in while a password was removed is closed when the password returns", async () => {
  setPasswords("default", "pw");
  const client = await connect();
  await client.call("PING");
  setPasswords("default");
  await client.call("MONITOR");
  setPasswords("default", "pw");
  await expectClosed(client);
});

it("a table that refuses remote clients admits from there only the administrator and users with a password", () => {
  cluster.declare("default", "app", "+@all ~*");
  const { tables } = cluster.node(0).calls;
  const password = Buffer.from("pw");
  const earlier = new Access(tables, true);
  expect(earlier.authenticate("open", password)).toBeUndefined();
  for (const name of ["default", "open"]) present(tables.named(name), name).refusesRemoteClients = true;
  expect(earlier.recheck()).toContain("needs a password");
  const [remote, local] = [new Access(tables, true), new Access(tables)];
  expect([remote.isAuthenticated, local.isAuthenticated]).toEqual([false, true]);
  expect(remote.authenticate("open", password)).toMatch(/^DENIED table 'open' .*access: Open/);
  expect(remote.authenticate("orders", password)).toBeUndefined();
  expect(remote.select("open")).toMatch(/^DENIED /);
  expect(remote.authenticate("default_app", password)).toBeUndefined();
  expect([remote.authenticate("admin", Buffer.from("root")), remote.select("open")]).toEqual([undefined, undefined]);
});
