import { expect, it } from "vitest";
import { type LogFields, silentLogger } from "../../../../node/base/log.ts";
import type { Harness, HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { sha256, startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

let cluster: Harness;
async function start(options: HarnessOptions = {}): Promise<void> {
  cluster = await startThreeNodes(options);
}

const error = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });

it("a user that is created with ACL SETUSER can log in at any node with AUTH or HELLO", async () => {
  await start();
  const owner = await cluster.owner(0, "ACL SETUSER orders_app on >one >two %R~app:* +get (+set ~x)");
  const user = await cluster.client(2, "AUTH orders_app one", "HELLO 2 AUTH orders_app two");
  expect(await user.pipeline("GET app:1", "SET x 1", "AUTH orders_app pw", "AUTH app one")).toEqual([
    null,
    "OK",
    error(/^WRONGPASS/),
    error(/^WRONGPASS/),
  ]);
  expect(await owner.call("ACL USERS")).toEqual(["orders", "orders_app"]);
  expect(((await owner.call("ACL LIST")) as string[])[1]).toBe(
    `user orders_app on #${sha256("one")} #${sha256("two")} %R~app:* resetchannels -@all +get (~x resetchannels -@all +set)`,
  );
  expect(await owner.pipeline("ACL DRYRUN orders_app GET app:1", "ACL DRYRUN orders_app GET x")).toEqual([
    "OK",
    "This user has no permissions to access the 'x' key",
  ]);
  const [refused] = (await (await cluster.owner(2)).call("ACL LOG")) as string[][];
  expect(refused).toContain("orders_app");
  expect(await (await cluster.owner(2)).call("CLIENT KILL USER orders_app")).toBe(1);
});

it("only the administrator and clients that gave the table's password can change its users", async () => {
  await start();
  cluster.setRules("app", "+get");
  const early = await cluster.client(0, "AUTH open x");
  const needsPassword = error(/^ERR users cannot be created or changed with ACL on this connection: log in with/);
  expect(await early.pipeline("ACL SETUSER open_a on", "ACL SETUSER orders_a on")).toEqual([
    needsPassword,
    needsPassword,
  ]);
  cluster.changeTable("open", { passwordHashes: [sha256("x")] });
  expect(await early.call("ACL SETUSER open_a on")).toBe("OK");
  // The client can neither see nor delete the users of another table.
  expect(
    await early.pipeline("ACL DELUSER orders_app", "ACL GETUSER orders_app", "ACL DRYRUN orders_app GET a"),
  ).toEqual([0, null, error(/not found/)]);
  for (const login of ["orders_app", "orders", "nowhere_app", "app", "open_a_b"]) {
    expect(await early.call(`ACL SETUSER ${login} on`)).toEqual(error(/must be its full login, open_<name>/));
  }
  const admin = await cluster.client(1, "AUTH admin root", "ACL SETUSER default_a on");
  expect(await admin.pipeline("ACL DELUSER open_a orders_app", "ACL DELUSER orders_app", "ACL DELUSER open")).toEqual([
    error(/one table only/),
    1,
    error(/under the name of a table/),
  ]);
});

it("ACL cannot change declared users, and shows their password hashes only to the administrator", async () => {
  await start();
  cluster.declare("orders", "reader", "+@read +acl ~*");
  cluster.setRules("app", "+get");
  const owner = await cluster.owner();
  expect(await owner.pipeline("ACL SETUSER orders_reader +set", "ACL DELUSER orders_app orders_reader")).toEqual(
    Array(2).fill(error(/declared in the table's spec.users/)),
  );
  const hashes = async (login: string) =>
    ((await (await cluster.client(0, `AUTH ${login}`)).call("ACL GETUSER orders_reader")) as string[][])[3];
  expect(await hashes("orders pw")).toEqual([]);
  expect(await hashes("orders_reader pw")).toEqual([]);
  expect(await hashes("admin root")).toEqual([sha256("pw")]);
});

it("ACL commands show a user only its own account and its own denied commands", async () => {
  await start();
  cluster.setRules("other", "+get");
  await (await cluster.client(0, "AUTH orders_other pw")).call("GET secret");
  const user = await cluster.user("+acl");
  await user.call("PING");
  expect(await user.pipeline("ACL WHOAMI", "ACL USERS", "ACL GETUSER orders_other")).toEqual([
    "orders_app",
    ["orders_app"],
    null,
  ]);
  expect(await user.call("ACL LOG")).toMatchObject([expect.arrayContaining(["ping"])]);
  await user.call("ACL LOG RESET");
  expect(await (await cluster.owner()).call("ACL LOG")).toMatchObject([expect.arrayContaining(["secret"])]);
});

it("the login `orders_eu` means the table of that name, not the user `eu` of the table `orders`", async () => {
  const names = ["orders", "orders_eu"];
  await start({ tables: names.map((name) => ({ name, slots: 1, password: name })) });
  cluster.declare("orders", "eu", "+@all");
  cluster.declare("orders_eu", "app", "+@all");
  const client = await cluster.client(0);
  expect(await client.pipeline("AUTH orders_eu pw", "AUTH orders_eu_app pw")).toEqual([error(/^WRONGPASS/), "OK"]);
  expect(await client.call("CLIENT INFO")).toMatch(/ table=orders_eu\n/);
});

it("no password reaches the store, the log, SLOWLOG, MONITOR or an error", async () => {
  const lines: unknown[] = [];
  const keep = (fields: LogFields) => void lines.push(fields);
  await start({ server: { slowLogMicros: 0 }, log: { ...silentLogger, warn: keep, info: keep } });
  const monitor = await cluster.client(1, "AUTH admin root", "MONITOR");
  const owner = await cluster.owner();
  const replies = await owner.pipeline(
    "ACL SETUSER orders_app on >hunter2",
    "ACL SETUSER orders_app <hunter3",
    "ACL SETUSER orders_app (+get >hunter4)",
    "MULTI",
    "ACL SETUSER orders_app >hunter5",
    "EXEC",
    "AUTH orders_app hunter6",
    "AUTH hunter2 orders_app",
    "SLOWLOG GET -1",
    "ACL LOG",
    "ECHO end",
  );
  const inSelector = await owner.call(["ACL", "SETUSER", "orders_app", "(+get >hunter7)"]);
  await waitFor(() => monitor.pushes.join().includes("end"));
  expect(JSON.stringify(replies[8])).toMatch(/"SETUSER","\(redacted\)".*/);
  expect(JSON.stringify(replies[8])).toMatch(/"ACL SETUSER \(redacted\)/);
  expect(inSelector).toEqual(error(/Syntax error/));
  expect(cluster.changes.length).toBe(2);
  expect(JSON.stringify([replies, inSelector, monitor.history, lines, cluster.changes])).not.toContain("hunter");
});

it("ACL SETUSER refuses invalid rules and names without changing anything", async () => {
  await start();
  const owner = await cluster.owner(0, "ACL SETUSER orders_app on ~\xc3\xa9*");
  const before = await owner.call("ACL LIST");
  expect(String(before)).toContain("~\xc3\xa9*");
  for (const [words, fault] of [
    [["orders_app", "off", "+nope"], /modifier '\+nope': Unknown command/],
    [["orders_app", "~\xff"], /valid UTF-8/],
    [["orders_app", `~${"x".repeat(5000)}`], /at most 4096 characters/],
    [["orders_app", ...Array(2000).fill("on")], /too many arguments/],
    [["orders_a b"], /can't contain spaces/],
    [["orders_"], /the user's name/],
  ] as const) {
    expect(await owner.call(["ACL", "SETUSER", ...words])).toEqual(error(fault));
  }
  expect(await owner.call("ACL LIST")).toEqual(before);
});
