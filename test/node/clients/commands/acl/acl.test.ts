import { describe, expect, it } from "vitest";
import { sessionCommands } from "../../../../../node/clients/commands/session-commands.ts";
import { dataCommands } from "../../../../../node/commands/registry.ts";
import { decodeReplies } from "../../../../support/clients/reply-decoder.ts";
import type { RespClient } from "../../../../support/clients/resp-client.ts";
import { startHarness } from "../../../../support/nodes/server-harness.ts";
import { hasRedis, startBesideRedis } from "../../../../support/redis/side-by-side.ts";

describe.runIf(hasRedis)("replies match redis-server 7.0", () => {
  const askBoth = startBesideRedis();
  const ask = async (...words: readonly string[]) => (await askBoth(...words)).raw;

  it.each(
    [
      ["WHOAMI", "WHOAMI x", "LIST", "LIST x", "USERS", "USERS x", "", "nope"],
      ["GETUSER default", "GETUSER nobody", "GETUSER", "CAT nope", "CAT a b"],
      ["GENPASS 0", "GENPASS -1", "GENPASS 4097", "GENPASS x", "GENPASS 1 2"],
      ["DRYRUN default get a", "DRYRUN default GET", "DRYRUN default nope", "DRYRUN nobody get a", "DRYRUN default"],
      [
        "DRYRUN default config",
        "DRYRUN default config get a",
        "DRYRUN default config nope a",
        "DRYRUN default config|get a",
      ],
      ["LOG", "LOG x", "LOG -1", "LOG 1 2", "LOG reset", "DELUSER default", "DELUSER nobody", "DELUSER", "SETUSER"],
    ].flat(),
  )("ACL %s", async (line) => {
    const { ours, theirs } = await ask("ACL", ...line.split(" ").filter((word) => word !== ""));
    expect(ours).toBe(theirs);
  });

  it("ACL CAT, except that it also lists json and bloom", async () => {
    const { ours, theirs } = await askBoth("ACL", "CAT");
    expect(ours).toEqual([...(theirs as string[]), "json", "bloom"]);
  });

  it.each([
    ["AUTH"],
    ["AUTH", "default", "anything"],
    ["AUTH", "nobody", "x"],
    ["AUTH", "a", "b", "c"],
    ["HELLO", "4"],
    ["HELLO", "02"],
    ["HELLO", "2", "AUTH", "default"],
    ["HELLO", "2", "AUTH", "nobody", "x"],
    ["SELECT", "0"],
    ["SELECT", "99"],
    ["SELECT", "99999999999999999999"],
    ["RESET"],
    ["CLIENT", "LIST", "ID", "0"],
    ["CLIENT", "LIST", "ID", "x"],
    ["CLIENT", "UNBLOCK", "1", "ERROR", "x"],
    ["CLIENT", "UNBLOCK", "1", "x"],
    ["CLIENT", "PAUSE", "1", "ALL", "x"],
    ["CLIENT", "PAUSE", "1", "x"],
    ["CLIENT", "KILL", "USER", "nobody"],
    ["CLIENT", "KILL", "TYPE", "nope"],
  ])("%s %s %s %s %s", async (...words) => {
    const { ours, theirs } = await ask(...words.filter((word) => word !== undefined));
    expect(ours).toBe(theirs);
  });

  it("ACL LOG, except for an entry's age and client info", async () => {
    // These commands are in lower case, because Redis's ACL LOG shows a command's name as it was typed.
    await ask("auth", "somebody", "wrong");
    await ask("hello", "2", "AUTH", "somebody", "wrong");
    const fieldsOf = (reply: string) => {
      const [entries] = decodeReplies(Buffer.from(reply, "latin1")) as [string[][]];
      return entries.map((entry) => [...entry.slice(0, 11), ...entry.slice(12, 13)]);
    };
    const { ours, theirs } = await ask("ACL", "LOG", "2");
    expect(fieldsOf(ours)).toEqual(fieldsOf(theirs));
    expect(ours).toMatch(/ addr=127\.0\.0\.1:\d+ .* cmd=hello user=default /);
  });

  it("the ACL categories of every command that Redis also has", async () => {
    const ours: Record<string, readonly string[]> = {};
    const theirs: Record<string, readonly string[]> = {};
    for (const known of [...dataCommands, ...sessionCommands]) {
      const reply = await ask("COMMAND", "INFO", known.name);
      const [[info]] = decodeReplies(Buffer.from(reply.theirs, "latin1")) as unknown as [[readonly string[][] | null]];
      if (info === null) continue;
      theirs[known.name] = (info[6] as string[]).toSorted();
      ours[known.name] = known.categories.map((category) => `@${category}`).toSorted();
    }
    expect(ours).toEqual(theirs);
    expect(Object.keys(ours).length).toBeGreaterThan(150);
  });
});

describe("tables as ACL users", () => {
  const tables = [
    { name: "default", slots: 1 },
    { name: "orders", slots: 1, password: "secret" },
    { name: "sessions", slots: 1 },
  ];

  /** Sends the commands, and returns the decoded reply to the last one. */
  async function ask(client: RespClient, ...commands: readonly string[]): Promise<unknown> {
    return (await client.pipeline(...commands)).at(-1);
  }

  it("the administrator sees all users, and a table's client sees only its own", async () => {
    const harness = await startHarness({ tables, adminPassword: "root" });
    const [plain, orders, admin] = [await harness.client(), await harness.client(), await harness.client()];
    expect(await ask(plain, "ACL USERS")).toEqual(["default"]);
    expect(await ask(plain, "ACL GETUSER orders")).toBeNull();
    expect(await ask(orders, "AUTH orders secret", "ACL USERS")).toEqual(["orders"]);
    // ACL LIST must hide the password's hash, because a client may have entered the table before that password was set.
    const [line] = (await ask(orders, "ACL LIST")) as [string];
    expect(line).toMatch(/^user orders on ~\* &\* \+@all -.* -config\|set .* -shutdown/);
    expect(await ask(admin, "AUTH admin root", "ACL USERS")).toEqual(["admin", "default", "orders", "sessions"]);
    const lines = (await ask(admin, "ACL LIST")) as string[];
    expect(lines[0]).toMatch(/^user admin on #[0-9a-f]{64} ~\* &\* \+@all$/);
    expect(lines[2]).toMatch(/^user orders on #[0-9a-f]{64} ~\* /);
    expect(lines[3]).toMatch(/^user sessions on nopass ~\* /);
    expect(await ask(admin, "ACL DRYRUN orders CONFIG SET timeout 0")).toBe(
      "This user has no permissions to run the 'config|set' command",
    );
    expect(await ask(admin, "ACL DRYRUN orders GET a")).toBe("OK");
    expect(await ask(admin, "ACL SETUSER orders on")).toMatchObject({ error: /users cannot be created or changed/ });
  });

  it("ACL LOG shows all failed logins to the administrator, and only a table's own to that table's clients", async () => {
    const harness = await startHarness({ tables, adminPassword: "root" });
    const [stranger, plain, orders, admin] = [
      await harness.client(),
      await harness.client(),
      await harness.client(),
      await harness.client(),
    ];
    await ask(stranger, "AUTH orders wrong", "AUTH admin wrong", "AUTH nobody wrong", "AUTH secret orders");
    const usersIn = async (client: RespClient, login: string) =>
      ((await ask(client, login, "ACL LOG")) as string[][]).map((entry) => entry[9]);
    expect(await usersIn(orders, "AUTH orders secret")).toEqual(["orders"]);
    expect(await usersIn(plain, "PING")).toEqual([]);
    expect(await ask(orders, "ACL LOG RESET")).toBe("OK");
    // If a client sends a password as its user name, ACL LOG must not show that password.
    expect(await usersIn(admin, "AUTH admin root")).toEqual(["(the password in place of the name)", "nobody", "admin"]);
    expect(harness.nodes[0]?.server.clients.refusedLoginCount).toBe(4);
  });

  it("ACL GENPASS returns a new random password with enough hex digits for the requested bits", async () => {
    const harness = await startHarness({ tables });
    const client = await harness.client();
    expect(await ask(client, "ACL GENPASS 5")).toMatch(/^[0-9a-f]{2}$/);
    expect(await ask(client, "ACL GENPASS 4096")).toMatch(/^[0-9a-f]{1024}$/);
    const first = await ask(client, "ACL GENPASS");
    expect(first).toMatch(/^[0-9a-f]{64}$/);
    expect(await ask(client, "ACL GENPASS")).not.toBe(first);
  });
});
