import { describe, expect, it } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import type { RespClient } from "../../../support/clients/resp-client.ts";
import { SteppingClock } from "../../../support/clocks/stepping-clock.ts";
import type { Harness, HarnessOptions } from "../../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

// Clients are at node 0, which leads the keys `a` and `b`. Node 1 leads `c`, and node 2 leads `d`.
let cluster: Harness;
async function start(options: HarnessOptions = {}): Promise<void> {
  cluster = await startThreeNodes(options);
}

const error = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });
const NO_KEY = { error: "NOPERM this user has no permissions to access one of the keys used as arguments" };
const NO_CHANNEL = { error: "NOPERM this user has no permissions to access one of the channels used as arguments" };
const noCommand = (name: string) => ({ error: `NOPERM this user has no permissions to run the '${name}' command` });
const closed = (client: RespClient) => waitFor(() => client.socket.closed, { what: "a closed connection" });
const blocked = (count: number) => waitFor(() => cluster.node(0).server.clients.blockedCount === count);

async function logOf(client: RespClient): Promise<string[]> {
  const entries = (await client.call("ACL LOG")) as string[][];
  return entries.map((entry) => [1, 3, 5, 7, 9].map((at) => entry[at]).join(" "));
}

describe("a user's commands", () => {
  it("need permission for the command and its keys, at every leader and in every database", async () => {
    await start();
    const user = await cluster.user("+@read +set +mset +select +watch ~a ~c %R~d");
    expect(await user.pipeline("SET a 1", "SET c 2", "SET d 3", "GET d", "GET b", "DEL a", "MGET a c d")).toEqual([
      "OK",
      "OK",
      NO_KEY,
      null,
      NO_KEY,
      noCommand("del"),
      ["1", "2", null],
    ]);
    expect(await user.pipeline("MSET a 9 d 9", "GET a", "WATCH b", "SELECT 3", "SET d 1", "SET c 1")).toEqual([
      NO_KEY,
      "1",
      NO_KEY,
      "OK",
      NO_KEY,
      "OK",
    ]);
    expect(await logOf(await cluster.owner())).toEqual([
      "3 key toplevel d orders_app",
      "2 key toplevel b orders_app",
      "1 command toplevel del orders_app",
    ]);
  });

  it("are denied with Redis 7.4's error texts in a table of that version, and INFO counts the denials", async () => {
    await start();
    cluster.changeTable("orders", { redisVersion: "7.4" });
    const user = await cluster.user("+get +publish +eval +info");
    expect(await user.pipeline("DEL a", "GET a", "PUBLISH x y", "EVAL return(redis.pcall('get','a')) 0")).toEqual([
      { error: "NOPERM User orders_app has no permissions to run the 'del' command" },
      { error: "NOPERM No permissions to access a key" },
      { error: "NOPERM No permissions to access a channel" },
      { error: "ERR ACL failure in script: No permissions to access a key" },
    ]);
    expect(await user.call("INFO stats")).toMatch(/_auth:0\r\n.*_cmd:1\r\n.*_key:2\r\n.*_channel:1\r\n/);
  });

  it("may read values by pattern or range, as SORT BY does, only if the user may read all keys", async () => {
    await start({ tables: [{ name: "orders", slots: 4, password: "pw", leaders: "Together" }] });
    await cluster.owner(0, "RPUSH list 1", "SET w1 secret");
    const user = await cluster.user("+@all ~list ~w* %W~*");
    const denied = (option: string) => error(new RegExp(`^ERR ${option} denied due to insufficient ACL permissions`));
    const byPattern = ["SORT list BY w* ALPHA", "SORT_RO list GET w*", "PKSCANRANGE string_with_value a z"];
    expect(await user.pipeline(...byPattern)).toEqual(
      ["BY option of SORT", "GET option of SORT", "STRING_WITH_VALUE option of PKSCANRANGE"].map(denied),
    );
    expect(await user.pipeline("SORT list BY nosort GET #", "PKSCANRANGE string a z")).toEqual([["1"], ["", ["w1"]]]);
    expect((await user.pipeline("MULTI", "SORT list GET w*", "LLEN list", "EXEC")).at(-1)).toEqual([
      denied("GET option of SORT"),
      1,
    ]);
    expect(await user.call("EVAL return(redis.pcall('sort','list','get','w*')) 0")).toEqual(
      denied("GET option of SORT"),
    );
    cluster.setRules("app", "+@all %R~* %W~list");
    expect(await user.pipeline(...byPattern)).toEqual([["1"], ["secret"], ["", ["w1", "secret"]]]);
  });
});

describe("ACL rules grant nothing outside the user's table", () => {
  it("a user with +@all cannot select other tables, administer the node or change users", async () => {
    await start();
    const user = await cluster.user("+@all ~* &*");
    const denied = ["SELECT open", "SELECT default", "SELECT nowhere", "CONFIG SET timeout 1", "SHUTDOWN"];
    expect(
      await user.pipeline(...denied, "DEBUG OBJECT a", "ACL SETUSER orders_app on", "ACL DELUSER orders_x"),
    ).toEqual(
      ["select", "select", "select", "config|set", "shutdown", "debug|object", "acl|setuser", "acl|deluser"].map(
        noCommand,
      ),
    );
    const allowed = ["SELECT 1", "SELECT 0", "SELECT 0", "SELECT orders", "CONFIG SET notify-keyspace-events KEA"];
    expect(await user.pipeline(...allowed)).toEqual(allowed.map(() => "OK"));
    expect(await user.call("CLIENT INFO")).toMatch(/ user=orders_app .* table=orders/);
  });

  it("a user of the table `default` gets no admin rights in a cluster without an admin password", async () => {
    cluster = await startThreeNodes({ adminPassword: undefined as never });
    cluster.declare("default", "app", "+@all ~* &*");
    await cluster.client(0, "CONFIG SET timeout 0");
    const user = await cluster.client(0, "AUTH default_app pw");
    expect(await user.pipeline("CONFIG SET timeout 0", "ACL USERS")).toEqual([
      noCommand("config|set"),
      ["default_app"],
    ]);
  });

  it("a user with +@all cannot see the clients, slow log, MONITOR output or events of a passwordless table", async () => {
    await start({ server: { slowLogMicros: 0 } });
    const stranger = await cluster.client(0, "AUTH open x", "CONFIG SET notify-keyspace-events KEA", "SET hidden 1");
    const user = await cluster.user("+@all ~* &*");
    const monitor = await cluster.client(0, "AUTH orders_app pw", "MONITOR");
    const listener = await cluster.client(0, "AUTH orders_app pw", "PSUBSCRIBE __key*@*__:* end");
    expect(await user.call("CLIENT LIST")).not.toContain("table=open");
    expect(await user.call(`CLIENT KILL ID ${await stranger.call("CLIENT ID")}`)).toBe(0);
    for (const line of ["SLOWLOG GET -1", "EVAL return(redis.call('slowlog','get',-1)) 0"]) {
      const entries = JSON.stringify(await user.call(line));
      expect(entries).toContain("PSUBSCRIBE");
      expect(entries).not.toContain("hidden");
    }
    await stranger.call("SET hidden 2");
    await user.call("PUBLISH end x");
    await waitFor(() => monitor.pushes.join().includes("PUBLISH") && listener.pushes.length > 0);
    expect(JSON.stringify([monitor.history, listener.history])).not.toContain("hidden");
  });

  it("a script cannot read the slow log of another table that refuses remote clients", async () => {
    await start({ server: { slowLogMicros: 0, isProtected: true } });
    cluster.changeTable("open", { isProtected: true });
    const local = await cluster.client(0, "AUTH open x", "SET hidden 1");
    const other = await cluster.client(0, "AUTH orders pw", "SET own 1");
    const readLog = async (client: typeof local) =>
      JSON.stringify(await client.call("EVAL return(redis.call('slowlog','get',-1)) 0"));
    expect(await readLog(local)).toContain("hidden");
    expect(await readLog(other)).toContain("own");
    expect(await readLog(other)).not.toContain("hidden");
  });

  it("after RESET or a successful AUTH, the previous user's rules no longer apply, even in scripts", async () => {
    await start();
    const script = "EVAL return(redis.pcall('incr','c')) 1 c";
    const user = await cluster.user("+eval ~*");
    expect(await user.pipeline(script, "AUTH orders pw", script)).toEqual([error(/can't run this command/), "OK", 1]);
    expect(await user.pipeline("AUTH orders_app pw", "RESET", "ACL WHOAMI", "SELECT orders")).toEqual([
      "OK",
      "RESET",
      "default",
      error(/^NOPERM/),
    ]);
    expect(await user.pipeline("AUTH orders_app pw", "AUTH orders wrong", "GET a")).toEqual([
      "OK",
      error(/^WRONGPASS/),
      noCommand("get"),
    ]);
  });
});

describe("a user's transactions", () => {
  it("are checked against the ACL rules when a command is queued, and again at EXEC", async () => {
    await start();
    const user = await cluster.user("+@all ~*c}*");
    expect(await user.pipeline("MULTI", "SET {c}1 1", "SET c 1", "EXEC")).toEqual([
      "OK",
      "QUEUED",
      NO_KEY,
      error(/^EXECABORT/),
    ]);
    await user.pipeline("MULTI", "INCR {c}1", "INCR {c}2", "ECHO x", "EVAL return(redis.pcall('incr','{c}2')) 1 {c}1");
    cluster.setRules("app", "+@all -echo ~{c}1");
    expect(await user.call("EXEC")).toEqual([
      1,
      error(/^NOPERM ACLs rules changed .*: no permission to touch the specified keys$/),
      error(/^NOPERM ACLs rules changed .*: no permission to execute the command or subcommand$/),
      error(/can't access at least one of the keys/),
    ]);
    expect(await (await cluster.owner()).call("GET {c}2")).toBeNull();
  });

  it.each(["-exec", "-select"])(
    "are aborted at EXEC if the user has meanwhile been given the rule %s",
    async (rule) => {
      await start();
      const user = await cluster.user("+@all ~*", "MULTI", "SELECT 1", "SET a 1");
      cluster.setRules("app", `+@all ~* ${rule}`);
      expect(await user.call("EXEC")).toEqual(error(/^EXECABORT Transaction discarded because of: NOPERM/));
      expect(await user.call("GET a")).toBeNull();
      expect(await (await cluster.owner(0, "SELECT 1")).call("GET a")).toBeNull();
    },
  );
});

describe("scripts", () => {
  const LIBRARY = "#!lua name=l\nredis.register_function('f', function(_, args) return redis.pcall(unpack(args)) end)";
  const CALL = "return(redis.pcall(unpack(ARGV)))";

  it.each([
    ["run at the client's node", "a", ""],
    ["forwarded in a batch", "c", ""],
    ["forwarded in a message of their own", "c", "x".repeat(40_000)],
    ["forwarded in several chunks", "c", "x".repeat(300_000)],
  ])("obey their user's ACL rules when %s", async (_, tag, padding) => {
    await start();
    const owner = await cluster.owner();
    await owner.call(["FUNCTION", "LOAD", LIBRARY]);
    const user = await cluster.user(`+@scripting +set +publish ~{${tag}}ok &news`);
    for (const head of [`EVAL ${CALL}`, "FCALL f"]) {
      const lines = [`set {${tag}}ok 1${padding}`, `set {${tag}}no 1${padding}`, `del {${tag}}ok`];
      const calls = [...lines, "publish news x", "publish other x"].map((line) => `${head} 1 {${tag}}ok ${line}`);
      expect(await user.pipeline(...calls)).toEqual([
        "OK",
        error(/^ERR The user executing the script can't access at least one of the keys/),
        error(/^ERR The user executing the script can't run this command or subcommand/),
        0,
        error(/^ERR The user executing the script can't publish to the channel/),
      ]);
    }
    expect(await owner.call(`EXISTS {${tag}}ok {${tag}}no`)).toBe(1);
    // The ACL LOG entries are recorded on the node that the client is connected to.
    await expect
      .poll(() => logOf(owner))
      .toEqual(["2 channel lua other orders_app", "2 command lua del orders_app", `2 key lua {${tag}}no orders_app`]);
  });

  it("obey their user's ACL rules when they are restarted in time slices, and log each denial once", async () => {
    await start({ clock: new SteppingClock() });
    const user = await cluster.user("+eval ~c");
    const script = "redis.pcall('get','c') for i = 1, 3e6 do end return redis.pcall('set','c',1)";
    expect(await user.call(["EVAL", script, "1", "c"])).toEqual(error(/can't run this command/));
    expect(cluster.node(1).calls.scripting.runner.longCount).toBe(1);
    const owner = await cluster.owner();
    await expect.poll(() => logOf(owner)).toEqual(["1 command lua set orders_app", "1 command lua get orders_app"]);
  });

  it("obey their user's new ACL rules even at a leader that still has the old rules", async () => {
    await start();
    const user = await cluster.user("+@all ~*");
    cluster.topology.lag(1);
    cluster.setRules("app", "+@all -set ~*");
    expect(await user.call(`EVAL ${CALL} 1 c set c 1`)).toEqual(error(/can't run this command/));
  });

  it("can check their user's permissions with redis.acl_check_cmd", async () => {
    await start();
    const user = await cluster.user("+eval +get ~c");
    const asks = ["get c", "get d", "set c 1"].map(
      (line) => `EVAL return(redis.acl_check_cmd(unpack(ARGV))) 1 c ${line}`,
    );
    expect(await user.pipeline(...asks)).toEqual([1, null, null]);
  });
});

describe("a change of a user's ACL rules", () => {
  it.each(["BLPOP a 0", "BLPOP c 0", "BLPOP c d 0", "XREAD BLOCK 0 STREAMS c $"])(
    "ends a blocked command that is no longer allowed, without consuming data: %s",
    async (line) => {
      await start();
      const user = await cluster.user("+@all ~*");
      const reply = user.call(line);
      await blocked(1);
      cluster.setRules("app", "+@all ~b");
      expect(await reply).toEqual(NO_KEY);
      expect(await (await cluster.owner()).pipeline("RPUSH c 1", "RPUSH a 1", "LLEN c", "LLEN a")).toEqual([
        1, 1, 1, 1,
      ]);
      expect(await user.call("PING")).toBe("PONG");
    },
  );

  it("does not interrupt a blocked command that is still allowed", async () => {
    await start();
    const reply = (await cluster.user("+@all ~*")).call("BLPOP c 0");
    await blocked(1);
    cluster.setRules("app", "+blpop ~c");
    await cluster.owner(1, "RPUSH c 1");
    expect(await reply).toEqual(["c", "1"]);
  });

  it("closes only the subscribers and monitors that have lost their permission", async () => {
    await start();
    const user = await cluster.user("+@all &news:* &old:*");
    expect(await user.pipeline("SUBSCRIBE news:1 other", "PSUBSCRIBE news:1*", "SPUBLISH other x")).toEqual(
      Array(3).fill(NO_CHANNEL),
    );
    const connect = (line: string) => cluster.client(1, "AUTH orders_app pw", line);
    const lost = await Promise.all(["SUBSCRIBE old:1", "PSUBSCRIBE old:*", "SSUBSCRIBE old:1", "MONITOR"].map(connect));
    const kept = await Promise.all(["SUBSCRIBE news:1", "PSUBSCRIBE news:*"].map(connect));
    cluster.setRules("app", "+@pubsub &news:*");
    await Promise.all(lost.map(closed));
    expect(await user.call("PUBLISH news:1 x")).toBe(2);
    for (const client of kept) expect(await client.takePushes(1)).toHaveLength(1);
  });
});

describe("a connection is closed", () => {
  it("when its user is deleted, even if the user is recreated before the node learns of the deletion", async () => {
    await start();
    const user = await cluster.user("+@all ~*");
    const far = await cluster.client(1, "AUTH orders_app pw");
    cluster.topology.lag(1);
    expect(await (await cluster.owner()).call("ACL DELUSER orders_app orders_nobody")).toBe(1);
    await closed(user);
    cluster.setRules("app", "+@all ~*");
    cluster.topology.catchUp(1);
    await closed(far);
  });

  it("when its user's table is deleted", async () => {
    await start();
    const user = await cluster.user("+@all ~*");
    const tables = new Map(cluster.topology.value.tables);
    tables.delete(tableId(2));
    cluster.topology.replace({ tables });
    await closed(user);
  });
});

describe("a user's CLIENT TRACKING", () => {
  const keysOf = (client: RespClient) => client.pushes.flatMap((push) => (push as [string, string[]])[1]);

  it.each([
    ["", ""],
    [" PREFIX __table@*__:", "__table@orders__:"],
  ])("invalidates only keys that the user may read, with BCAST%s", async (option, prefix) => {
    await start();
    const user = await cluster.user("+@all %R~{c}read* %W~{c}write", "HELLO 3", `CLIENT TRACKING ON BCAST${option}`);
    await cluster.owner(2, "SET {c}write 1", "SET {c}secret 1", "SET {c}read 1");
    await waitFor(() => user.pushes.length > 0);
    expect(keysOf(user)).toEqual([`${prefix}{c}read`]);
  });

  it("ignores a key whose read was denied, and invalidates all keys when the ACL rules change", async () => {
    await start();
    const user = await cluster.user("+@all ~{c}read", "HELLO 3", "CLIENT TRACKING ON", "GET {c}read");
    expect(await user.call("GET {c}secret")).toEqual(NO_KEY);
    await cluster.owner(2, "SET {c}secret 1", "SET {c}read 1");
    expect(await user.takePushes(1)).toEqual([["invalidate", ["{c}read"]]]);
    cluster.setRules("app", "+@all");
    expect(await user.takePushes(1)).toEqual([["invalidate", null]]);
  });
});
