import { afterEach, expect, it } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { Harness, type HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let harness: Harness | undefined;
async function start(options: HarnessOptions = {}): Promise<Harness> {
  const tables = [
    { name: "default", slots: 4 },
    { name: "orders", slots: 2, password: "secret" },
  ];
  harness = await new Harness({ tables, ...options }).start();
  return harness;
}
afterEach(async () => {
  await harness?.stop();
  harness = undefined;
});

const WRONG = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";

it("a connection sees only its own table's keys, and only the clients and slow log of tables that it may access", async () => {
  const own = await start({ adminPassword: "root" });
  const plain = await own.client();
  const orders = await own.client();
  await orders.send(command("AUTH", "orders", "secret")).expect("+OK\r\n");
  await plain.send(command("SET", "a", 1) + command("SET", "b", 1)).expect("+OK\r\n+OK\r\n");
  await orders.send(command("GET", "a") + command("DBSIZE") + command("KEYS", "*")).expect("$-1\r\n:0\r\n*0\r\n");
  await orders.send(command("SET", "a", 2) + command("FLUSHALL")).expect("+OK\r\n+OK\r\n");
  await plain.send(command("DBSIZE")).expect(":2\r\n");
  orders.send(command("CLIENT", "LIST") + command("PING"));
  await orders.until(() => orders.received.endsWith("+PONG\r\n"));
  expect(orders.received.match(/table=\w+/g)).toEqual(["table=default", "table=orders"]);
  orders.received = "";
  await orders.send(command("CLIENT", "KILL", "ID", 1)).expect(":0\r\n");
  const admin = await own.client();
  await admin.send(command("AUTH", "admin", "root")).expect("+OK\r\n");
  const logFrom = (micros: number) =>
    admin.send(command("CONFIG", "SET", "slowlog-log-slower-than", micros)).expect("+OK\r\n");
  await logFrom(-1);
  await orders.send(command("SLOWLOG", "RESET")).expect("+OK\r\n");
  await logFrom(0);
  await plain.send(command("GET", "a")).expect("$1\r\n1\r\n");
  await orders.send(command("GET", "secret")).expect("$-1\r\n");
  await logFrom(-1);
  plain.send(command("SLOWLOG", "GET"));
  await plain.until(() => plain.received.includes("$3\r\nGET\r\n$1\r\na\r\n"));
  expect(plain.received).not.toContain("secret");
});

it("wrong passwords and unknown users get the same error", async () => {
  const client = await (await start()).client();
  await client.send(command("AUTH", "orders", "wrong")).expect(WRONG);
  await client.send(command("AUTH", "nobody", "x")).expect(WRONG);
  await client.send(command("AUTH", "admin", "x")).expect(WRONG);
  await client.send(command("HELLO", 3, "AUTH", "orders", "wrong")).expect(WRONG);
});

it("a table with a password answers NOAUTH until the client logs in, and again after RESET", async () => {
  const own = await start({ tables: [{ name: "default", slots: 1, password: "pw" }] });
  const client = await own.client();
  const noAuth = "-NOAUTH Authentication required.\r\n";
  await client.send(command("GET", "a") + command("PING") + command("CLIENT", "LIST")).expect(noAuth.repeat(3));
  await client.send(command("NOPE")).expect("-ERR unknown command 'NOPE', with args beginning with: \r\n");
  await client.send(command("AUTH", "pw") + command("GET", "a")).expect("+OK\r\n$-1\r\n");
  await client.send(command("RESET") + command("GET", "a")).expect(`+RESET\r\n${noAuth}`);
});

it("if an admin password is set, CONFIG SET and SELECT of another protected table require it", async () => {
  const own = await start({ adminPassword: "root" });
  const client = await own.client();
  const refused = "-NOPERM this user has no permissions to run the 'config|set' command\r\n";
  await client.send(command("CONFIG", "SET", "timeout", 0)).expect(refused);
  await client
    .send(command("SELECT", "orders"))
    .expect("-NOPERM this connection may not enter table 'orders': AUTH orders <password>\r\n");
  await client.send(command("AUTH", "admin", "root") + command("CONFIG", "SET", "timeout", 0)).expect("+OK\r\n+OK\r\n");
  await client
    .send(command("SELECT", "orders") + command("SET", "a", 1) + command("SELECT", 0) + command("GET", "a"))
    .expect("+OK\r\n+OK\r\n+OK\r\n$-1\r\n");
  await client.send(command("SELECT", "nowhere")).expect("-ERR no such table 'nowhere'\r\n");
});

it("without an admin password, clients of the table `default` may run CONFIG SET, but not SELECT a protected table", async () => {
  const client = await (await start()).client();
  await client.send(command("CONFIG", "SET", "timeout", 0)).expect("+OK\r\n");
  const refused = "-NOPERM this connection may not enter table 'orders': AUTH orders <password>\r\n";
  await client.send(command("SELECT", "orders") + command("SET", "a", 1)).expect(`${refused}+OK\r\n`);
  const orders = await (harness as Harness).client();
  await orders.send(command("AUTH", "orders", "secret") + command("GET", "a")).expect("+OK\r\n$-1\r\n");
  await orders
    .send(command("DEBUG", "SLEEP", 0))
    .expect("-NOPERM this user has no permissions to run the 'debug|sleep' command\r\n");
});

it("SELECT 0 returns to the table of the login, which for the administrator is `default`", async () => {
  const tables = [
    { name: "default", slots: 1 },
    { name: "orders", slots: 1, password: "secret" },
    { name: "sessions", slots: 1 },
  ];
  const own = await start({ tables, adminPassword: "root" });
  const [orders, sessions, admin, plain] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  await orders
    .send(command("AUTH", "orders", "secret") + command("SELECT", 0) + command("SET", "a", "of orders"))
    .expect("+OK\r\n+OK\r\n+OK\r\n");
  await plain.send(command("GET", "a") + command("SELECT", 0)).expect("$-1\r\n+OK\r\n");
  await sessions
    .send(command("AUTH", "sessions", "any") + command("SELECT", 0) + command("SET", "a", "of sessions"))
    .expect("+OK\r\n+OK\r\n+OK\r\n");
  // SELECT with a name enters any table that has no password, and SELECT 0 returns to the table of the login.
  await orders
    .send(command("SELECT", "sessions") + command("GET", "a") + command("SELECT", 0) + command("GET", "a"))
    .expect("+OK\r\n$11\r\nof sessions\r\n+OK\r\n$9\r\nof orders\r\n");
  await admin
    .send(command("AUTH", "admin", "root") + command("SELECT", "orders") + command("GET", "a"))
    .expect("+OK\r\n+OK\r\n$9\r\nof orders\r\n");
  await admin.send(command("SELECT", 0) + command("GET", "a")).expect("+OK\r\n$-1\r\n");
  // After an AUTH as another user, the connection loses access to the table that it entered as the administrator.
  await admin
    .send(command("AUTH", "sessions", "any") + command("SELECT", "orders"))
    .expect("+OK\r\n-NOPERM this connection may not enter table 'orders'");
  // Inside MULTI, SELECT is allowed only if it stays in the current table.
  const refused = "-ERR Command not allowed inside a transaction\r\n";
  await orders
    .send(command("MULTI") + command("SELECT", 0) + command("EXEC") + command("SELECT", "default"))
    .expect("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n+OK\r\n");
  await orders.send(command("MULTI") + command("SELECT", 0)).expect(`+OK\r\n${refused}`);
  await plain.send(command("SELECT", 16)).expect("-ERR DB index is out of range\r\n");
});

it("AUTH without a user name fails with Redis's usual errors, even with another table's password", async () => {
  const open = await (await start()).client();
  const notConfigured =
    "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?\r\n";
  for (const password of ["secret", "wrong"]) {
    await open.send(command("AUTH", password)).expect(notConfigured);
    await open.send(command("AUTH", "", password)).expect(WRONG);
  }
  await harness?.stop();
  for (const tables of [
    [{ name: "default", slots: 1, password: "own" }],
    [{ name: "orders", slots: 1, password: "secret" }],
  ]) {
    const client = await (await start({ tables })).client();
    for (const password of ["secret", "wrong"]) {
      await client.send(command("AUTH", password)).expect(WRONG);
    }
    await harness?.stop();
  }
});

it("a client of a deleted table gets the error that the table does not exist", async () => {
  const own = await start();
  const client = await own.client();
  await client.send(command("AUTH", "orders", "secret") + command("SET", "a", 1)).expect("+OK\r\n+OK\r\n");
  const tables = new Map([...own.topology.value.tables].filter(([, { name }]) => name !== "orders"));
  const assignments = new Map([...own.topology.value.assignments].filter(([id]) => tables.has(id)));
  own.topology.replace({ tables, assignments });
  const [id] = [...own.executors.leading(2 as never)];
  expect(id).toBeDefined();
  for (const executor of own.executors.leading(2 as never)) executor.isServing = false;
  await client.send(command("GET", "a")).expect("-ERR table 'orders' does not exist\r\n");
});

it("a connection without a login gets NOAUTH while there is no table `default`", async () => {
  const own = await start({ tables: [{ name: "orders", slots: 2, password: "secret" }] });
  const client = await own.client();
  await client.send(command("SELECT", "orders")).expect("-NOPERM this connection may not enter table 'orders': AUTH");
  client.received = "";
  await client.send(command("CONFIG", "SET", "timeout", 0)).expect("-NOAUTH Authentication required.\r\n");
  const [known] = own.topology.value.tables.values();
  if (known === undefined) throw new Error("no table");
  const created = { ...known, id: tableId(7), name: "default" };
  const later = await own.client();
  const unknown = "-NOAUTH Authentication required.\r\n";
  await later.send(command("GET", "a") + command("PING")).expect(unknown.repeat(2));
  // Without a login, a client must not list or pause the other connections that have not logged in yet.
  await later
    .send(command("CLIENT", "LIST") + command("CLIENT", "PAUSE", 100_000) + command("SLOWLOG", "GET"))
    .expect(unknown.repeat(3));
  own.topology.replace({ tables: new Map([...own.topology.value.tables, [created.id, created]]) });
  const refusal = "-NOAUTH Authentication required.\r\n";
  await later.send(command("SELECT", 0) + command("GET", "a")).expect(refusal.repeat(2));
  await later.send(command("AUTH", "secret") + command("PING")).expect("+OK\r\n+PONG\r\n");
});

it("a connection that never logged in gains no rights when a table `default` with a password is created", async () => {
  const own = await start({ tables: [{ name: "open", slots: 1 }] });
  const client = await own.client();
  await client.send(command("SELECT", "open")).expect("+OK\r\n");
  const [known] = own.topology.value.tables.values();
  if (known === undefined) throw new Error("no table");
  const created = { ...known, id: tableId(7), name: "default", passwordHashes: ["0".repeat(64)] };
  own.topology.replace({ tables: new Map([...own.topology.value.tables, [created.id, created]]) });
  await client.send(command("CONFIG", "SET", "timeout", 0)).expect("-NOPERM this user has no permissions");
  client.received = "";
  await client.send(command("SELECT", 0)).expect("-NOPERM this connection may not enter table 'default'");
});

it("clients must log in again after their table is deleted and recreated", async () => {
  const own = await start();
  const client = await own.client();
  await client.send(command("AUTH", "orders", "secret") + command("GET", "a")).expect("+OK\r\n$-1\r\n");
  const { tables } = own.topology.value;
  const recreated = [...tables.values()].map((table) =>
    table.name === "orders" ? { ...table, id: tableId(7) } : table,
  );
  own.topology.replace({ tables: new Map(recreated.map((table) => [table.id, table])) });
  await client.closed();
  const again = await own.client();
  await again.send(command("SELECT", "orders")).expect("-NOPERM");
  await (await own.client()).send(command("AUTH", "orders", "secret") + command("PING")).expect("+OK\r\n+PONG\r\n");
});

it("CLIENT PAUSE in the table `default` delays neither logins to other tables nor the administrator", async () => {
  const own = await start({ adminPassword: "root" });
  const [pauser, held, orders, admin] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  await admin.send(command("AUTH", "admin", "root")).expect("+OK\r\n");
  await pauser.send(command("CLIENT", "PAUSE", 100_000)).expect("+OK\r\n");
  held.send(command("PING"));
  await orders.send(command("AUTH", "orders", "secret") + command("SET", "a", 1)).expect("+OK\r\n+OK\r\n");
  const late = await own.client();
  await late.send(command("HELLO", 3, "AUTH", "admin", "root") + command("PING")).expect("%");
  await waitFor(() => late.received.endsWith("+PONG\r\n"));
  // CLIENT KILL in the table `default` does not affect the administrator's connection either.
  await pauser.send(command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"));
  await admin.send(command("PING") + command("CLIENT", "UNPAUSE")).expect("+PONG\r\n+OK\r\n");
});

it("SLOWLOG does not show the password of an AUTH", async () => {
  const own = await start({ adminPassword: "root", server: { slowLogMicros: 0 } });
  const client = await own.client();
  await client.send(command("AUTH", "admin", "root") + command("SET", "a", "seen")).expect("+OK\r\n+OK\r\n");
  const reader = await own.client();
  reader.send(command("SLOWLOG", "GET", 100) + command("PING"));
  await waitFor(() => reader.received.endsWith("+PONG\r\n"));
  expect(reader.received).toContain("seen");
  expect(reader.received).not.toContain("root");
});

it("CLIENT PAUSE pauses only the caller's table, or all tables if the caller is the administrator", async () => {
  const own = await start({ adminPassword: "root" });
  const [orders, colleague, other, admin] = [
    await own.client(),
    await own.client(),
    await own.client(),
    await own.client(),
  ];
  for (const client of [orders, colleague]) await client.send(command("AUTH", "orders", "secret")).expect("+OK\r\n");
  await admin.send(command("AUTH", "admin", "root")).expect("+OK\r\n");
  await orders.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
  await other.send(command("SET", "a", 1)).expect("+OK\r\n");
  colleague.send(command("SET", "a", 2));
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 1);
  // A client of another table cannot end the pause. Its UNPAUSE wakes all clients, but those still paused block again.
  await other.send(command("CLIENT", "UNPAUSE") + command("GET", "a")).expect("+OK\r\n$1\r\n1\r\n");
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 1);
  await admin.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
  other.send(command("SET", "a", 3));
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 2);
  await orders.send(command("CLIENT", "UNPAUSE") + command("GET", "a")).expect("+OK\r\n$-1\r\n");
  await waitFor(() => own.nodes[0]?.server.clients.blockedCount === 2);
  await orders.send(command("CLIENT", "PAUSE", 100_000, "WRITE")).expect("+OK\r\n");
  await admin.send(command("CLIENT", "UNPAUSE")).expect("+OK\r\n");
  await colleague.expect("+OK\r\n");
  await other.expect("+OK\r\n");
});

it("DISCARD ends a transaction whose table has been deleted", async () => {
  const own = await start({ tables: [{ name: "default", slots: 1 }] });
  const client = await own.client();
  await client
    .send(command("WATCH", "a") + command("MULTI") + command("SET", "a", 1))
    .expect("+OK\r\n+OK\r\n+QUEUED\r\n");
  own.topology.replace({ tables: new Map(), assignments: new Map() });
  await client.send(command("DISCARD") + command("PING")).expect("+OK\r\n+PONG\r\n");
  await (await own.client()).send(command("PING")).expect("-NOAUTH");
});

it("once a table `default` is created, an existing connection can send large commands at once", async () => {
  const own = await start();
  const { tables } = own.topology.value;
  own.topology.replace({ tables: new Map([...tables].filter(([, { name }]) => name !== "default")) });
  const client = await own.client();
  await client.send(command("PING")).expect("-NOAUTH Authentication required.\r\n");
  own.topology.replace({ tables });
  await client.send(command("SET", "a", "x".repeat(100_000)) + command("STRLEN", "a")).expect("+OK\r\n:100000\r\n");
});

const NO_AUTH = "-NOAUTH Authentication required.\r\n";
const WHOAMI = command("ACL", "WHOAMI");
const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`;

it.each([[[]], [["default"]], [[""]]])(
  "a password of the form `pika~<login>~<password>` logs in with the user name %j",
  async (user) => {
    const client = await (await start()).client();
    await client.send(command("AUTH", ...user, "pika~orders~secret") + WHOAMI).expect(`+OK\r\n${bulk("orders")}`);
    await client.send(command("AUTH", ...user, "pika~orders~wrong") + WHOAMI).expect(WRONG + bulk("orders"));
    await client.send(command("AUTH", ...user, "pika~default~any") + WHOAMI).expect(`+OK\r\n${bulk("default")}`);
    await client.send(command("AUTH", ...user, "pika~orders~wrong") + WHOAMI).expect(WRONG + bulk("default"));
    await client
      .send(command("RESET") + command("AUTH", ...user, "pika~") + WHOAMI)
      .expect(`+RESET\r\n${WRONG}${NO_AUTH}`);
  },
);

it.each([
  ["AUTH pika~orders~hunter2", "orders"],
  ["HELLO 3 AUTH default pika~orders~hunter2", "orders"],
  ["AUTH pika~hunter2~orders", "(a combined password without a valid login)"],
  ["AUTH pika~hunter2", "(a combined password without a valid login)"],
  ["AUTH pika~~hunter2", "(a combined password without a valid login)"],
  ["AUTH pika~admin~hunter2", "(a combined password without a valid login)"],
  ["AUTH pika~orders~hunter2 x", "(the password in place of the name)"],
])(
  "after a failed `%s`, even the passwordless table `default` answers NOAUTH, and ACL LOG names %s",
  async (line, logged) => {
    const client = await (await start({ adminPassword: "hunter2" })).client();
    await client.send(command("PING") + command(...line.split(" "))).expect(`+PONG\r\n${WRONG}`);
    await client.send(command("SET", "a", 1) + command("SELECT", "default")).expect(NO_AUTH.repeat(2));
    await client.send(command("RESET") + command("SET", "a", 1)).expect(`+RESET\r\n${NO_AUTH}`);
    await client.send(command("AUTH", "admin", "hunter2") + command("GET", "a")).expect("+OK\r\n$-1\r\n");
    client.send(command("ACL", "LOG") + command("PING"));
    await client.until(() => client.received.endsWith("+PONG\r\n"));
    expect(client.received).toContain(bulk("username") + bulk(logged));
    expect(client.received).not.toContain("hunter2");
  },
);

it("without a table `default`, a wrong `pika~<login>~<password>` also blocks SELECT of a passwordless table", async () => {
  const client = await (await start({ tables: [{ name: "open", slots: 1 }] })).client();
  await client.send(command("AUTH", "pika~opne~any") + command("SELECT", "open")).expect(WRONG + NO_AUTH);
  await client.send(command("AUTH", "pika~open~any") + WHOAMI).expect(`+OK\r\n${bulk("open")}`);
});

it("a table's real password is taken literally even if it has the form `pika~<login>~<password>`", async () => {
  const tables = [
    { name: "default", slots: 1, password: "pika~open~a" },
    { name: "orders", slots: 1, password: "pika~open~b" },
    { name: "open", slots: 1 },
  ];
  const client = await (await start({ tables })).client();
  await client.send(command("AUTH", "pika~open~a") + WHOAMI).expect(`+OK\r\n${bulk("default")}`);
  await client.send(command("AUTH", "orders", "pika~open~b") + WHOAMI).expect(`+OK\r\n${bulk("orders")}`);
  await client.send(command("AUTH", "pika~orders~pika~open~b") + WHOAMI).expect(`+OK\r\n${bulk("orders")}`);
  await client.send(command("AUTH", "orders", "pika~orders~pika~open~b")).expect(WRONG);
});
