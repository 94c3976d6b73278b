import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { SystemClock } from "../../node/base/clock.ts";
import { readAddress } from "../../operator/redis/address.ts";
import { Server } from "../../operator/redis/server.ts";
import { findLogin, identify } from "../../operator/redis/survey.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const NODES = [0, 1, 2];
const MANIFEST = `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: users}
spec: {nodes: {replicas: 3}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: shop}
spec:
  clusterRef: {name: users}
  slots: 2
  leaders: Together
  consistency: Consistent
  passwordSecretRef: {name: passwords, key: shop}
  users:
    - {name: near, rules: "+@all -acl ~*", readFrom: Local, passwordSecretRef: {name: passwords, key: shop}, connectionSecret: near}
---
apiVersion: v1
kind: Secret
metadata: {name: passwords}
stringData: {shop: secret}
`;
const SCRIPT = "EVAL return(redis.pcall(unpack(ARGV))) 0";
const error = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });

let cluster: LocalClusterProcess;
const clients: RespClient[] = [];

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("users", NODES.length);
  expect(await cluster.up(cluster.writeManifest(MANIFEST))).toMatchObject({ code: 0 });
  await cluster.ready();
});
afterAll(async () => {
  for (const { socket } of clients) socket.destroy();
  await cluster.remove();
});

async function logIn(node: number, login: string): Promise<RespClient> {
  const client = new RespClient(cluster.clientPort(node));
  clients.push(client);
  expect(await client.call(`AUTH ${login}`)).toBe("OK");
  return client;
}

it("the connection Secret's combined password logs in a readFrom: Local user, whose reads each node serves locally", async () => {
  const password = readFileSync(join(cluster.dataDir, "users/bindings/near/combined-password"), "utf8");
  for (const node of NODES) {
    const client = cluster.client(node, { password });
    await client.set("k", node);
    const countHits = async () => Number(/keyspace_hits:(\d+)/.exec(await client.info("stats"))?.[1]);
    const isReadHere = async () => {
      const before = await countHits();
      return (await client.get("k")) === `${node}` && (await countHits()) === before + 1;
    };
    await waitFor(isReadHere, { what: `a read that node ${node} answers` });
  }
});

it("the migration tools read the user name from a combined password, and refuse a source user with readFrom: Local", async () => {
  const connect = (login: string) => {
    const url = `redis://:pika~${login}~secret@127.0.0.1:${cluster.clientPort(0)}`;
    const server = new Server(readAddress("source", { url }), new SystemClock());
    onTestFinished(() => server.close(new Error("the test has ended")));
    return server;
  };
  const [table, user] = [connect("shop"), connect("shop_near")];
  expect([await findLogin(table), await findLogin(user)]).toEqual(["shop", "shop_near"]);
  expect(await identify(table)).toMatchObject({ product: "Pika cluster" });
  await expect(identify(user)).rejects.toThrow("the source's user has readFrom: Local");
});

it("every node enforces a user's rules on a consistent table, even after a restart, until the user is deleted", async () => {
  const owner = await logIn(0, "shop secret");
  expect(await owner.pipeline("SET secret 1", "ACL SETUSER shop_app on >pw +@all ~app:*")).toEqual(["OK", "OK"]);
  await cluster.kill("node-2");
  await cluster.ready();
  const users = await Promise.all(NODES.map((node) => waitFor(() => logInAgain(node), { what: `node ${node}` })));
  for (const user of users) {
    const lines = [`${SCRIPT} set app:1 x`, `${SCRIPT} get secret`, "MULTI", `${SCRIPT} del secret`, "EXEC"];
    const inScript = error(/^ERR The user executing the script can't access/);
    expect(await user.pipeline(...lines)).toEqual(["OK", inScript, "OK", "QUEUED", [inScript]]);
    expect(await user.pipeline("READONLY", "GET secret", "EVAL_RO return(redis.pcall('get','secret')) 0")).toEqual([
      "OK",
      error(/^NOPERM/),
      inScript,
    ]);
  }
  expect(await owner.call("ACL SETUSER shop_app -get")).toBe("OK");
  for (const user of users) await expect.poll(() => user.call("GET app:1")).toEqual(error(/^NOPERM .* 'get'/));
  expect(await owner.pipeline("ACL DELUSER shop_app", "GET secret")).toEqual([1, "1"]);
  await waitFor(() => users.every(({ socket }) => socket.closed), { what: "the user's connections to close" });
});

/** Logs in on a new connection. Resolves with undefined if the node is not listening yet. */
function logInAgain(node: number): Promise<RespClient | undefined> {
  const client = new RespClient(cluster.clientPort(node));
  clients.push(client);
  return new Promise((resolve) => {
    client.socket.once("close", () => resolve(undefined));
    void client.call("AUTH shop_app pw").then((reply) => resolve(reply === "OK" ? client : undefined));
  });
}
