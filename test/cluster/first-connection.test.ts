/**
 * Follows docs/operations/install.md from an installed operator to a team's first connection, with the page's own commands and code.
 * The applications run in another namespace, and know only their Secret.
 */

import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse } from "yaml";
import { present } from "../../node/base/assert.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { IMAGES, PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import { ClientPod } from "../kube/stage/client-pod.ts";
import { type OwnStage, Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { KubectlPlugin } from "../support/operator/kubectl-plugin.ts";

const ROOT = join(import.meta.dirname, "../..");
const [, PAGE = ""] =
  /^## Create a cluster$(.*?)^## Without Helm$/ms.exec(
    readFileSync(join(ROOT, "docs/operations/install.md"), "utf8"),
  ) ?? [];
const HOST = "demo.default.svc";

function listBlocks(language: string): string[] {
  return [...PAGE.matchAll(/^```(\w*)\n(.*?)^```$/gms)].flatMap(([, name, text = ""]) =>
    name === language ? text : [],
  );
}

describe.runIf(hasCluster("the first connection"))("from a minimal manifest to a team's first connection", () => {
  let stage: OwnStage;
  let shell: KubectlPlugin;
  let shop: StageNamespace;
  const exec = (pod: string, ...command: string[]) => shop.kubectl(["exec", pod, "--", ...command]);

  /** Starts an idle pod in the team's namespace, with the page's volume. */
  const startApplication = async (name: string, image: string, command: readonly string[]) => {
    const { containers, volumes } = parse(present(listBlocks("yaml")[0], "the page's pod spec"));
    const work = { name: "work", mountPath: "/work" };
    const container = { ...containers[0], image, command, volumeMounts: [...containers[0].volumeMounts, work] };
    const spec = {
      terminationGracePeriodSeconds: 1,
      containers: [container],
      volumes: [...volumes, { name: "work", emptyDir: {} }],
    };
    await shop.apply({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });
    await shop.kubectl(["wait", "--for=condition=Ready", "--timeout=150s", `pod/${name}`]);
  };

  beforeAll(async () => {
    stage = await Stage.openOwn(undefined, ["python"]);
    shell = new KubectlPlugin(stage.kubeconfig);
    shop = new StageNamespace(stage, "shop");
    cpSync(join(ROOT, "examples"), join(shell.directory, "examples"), { recursive: true });
    await stage.createNamespace(SYSTEM);
    await stage.install(SYSTEM, ["replicas=1"]);
  });
  afterAll(async () => {
    await shell?.close();
    await stage?.stop();
  });

  test("at most four commands create the cluster and fill the team's Secret", async () => {
    const commands = listBlocks("sh").flatMap((block) => block.trim().split("\n"));
    expect(commands.length).toBeLessThanOrEqual(4);
    for (const command of commands) {
      const result = await shell.start(command.split(" ").slice(1)).ended;
      expect(result, `${command}: ${result.stderr}`).toMatchObject({ code: 0 });
    }
    const { data } = JSON.parse(await shop.kubectl(["get", "secret", "redis", "-o", "json"]));
    expect(atob(data.uri)).toMatch(/^rediss:\/\/orders:\w{16,}@/);
  });

  test("ioredis connects over TLS with only its Secret", async () => {
    await startApplication("ioredis", IMAGES.program, [PROGRAM_LAYOUT.node, "-e", "setInterval(() => {}, 1e6)"]);
    await new ClientPod({ name: "ioredis", image: IMAGES.program, host: HOST, port: 6379 }, (...call) =>
      shop.kubectl(...call),
    ).copyTools();
    const script = `process.chdir("/work");
      const { Redis } = require("/work/node_modules/ioredis"), { readFileSync } = require("node:fs");
      ${listBlocks("js")[0]}
      redis.set("hello", "world").then((reply) => { console.log(reply, redis.stream.authorized); redis.disconnect(); });`;
    expect(await exec("ioredis", PROGRAM_LAYOUT.node, "-e", script)).toBe("OK true\n");
  });

  test("so does redis-py", async () => {
    await startApplication("redis-py", IMAGES.python, ["python", "-c", "import signal; signal.pause()"]);
    const check = "print(r.get('hello').decode(), r.acl_whoami(), r.connection_pool.connection_class.__name__)";
    const printed = await exec("redis-py", "python", "-c", `import redis\n${listBlocks("python")[0]}${check}`);
    expect(printed).toBe("world orders SSLConnection\n");
  });

  test("Sentinel and cluster clients verify the names that the nodes announce", async () => {
    const connect = (client: string) => {
      const script = `const { Redis, Cluster } = require("/work/node_modules/ioredis");
        const read = (key) => require("node:fs").readFileSync("/redis/" + key, "utf8");
        const [tls, address] = [{ ca: read("ca.crt") }, { host: read("host"), port: Number(read("port")) }];
        const login = { username: read("username"), password: read("password"), tls };
        const redis = ${client};
        redis.on("error", (error) => { throw error; }).get("hello").then((reply) => { console.log(reply); process.exit(); });`;
      return exec("ioredis", PROGRAM_LAYOUT.node, "-e", script);
    };
    const byName = "dnsLookup: (host, found) => found(null, host)";
    expect(await connect(`new Cluster([address], { redisOptions: login, ${byName} })`)).toBe("world\n");
    await stage.kubectl(["patch", "pikatable/orders", "--type=merge", "-p", '{"spec":{"clientRouting":"Standalone"}}']);
    await new StageNamespace(stage, "default").ready("demo", ["orders"]);
    const sentinels = "sentinels: [address], sentinelUsername: login.username, sentinelPassword: login.password";
    const secure = "sentinelTLS: tls, enableTLSForSentinelMode: true";
    expect(await connect(`new Redis({ name: "orders", ${sentinels}, ${secure}, ...login })`)).toBe("world\n");
  });

  test("the README's last step connects with one command", async () => {
    const [, words = ""] = /^kubectl (pika cli .*)$/m.exec(readFileSync(join(ROOT, "README.md"), "utf8")) ?? [];
    expect(await shell.start(words.split(" "), "").ended).toMatchObject({ code: 0, stdout: "OK\n" });
  });

  test("an unrelated pod gets nothing", async () => {
    const strangers = await new StageNamespace(stage, "strangers").create();
    const pod = await strangers.client(HOST);
    for (const words of [["get", "hello"], ["set", "hello", "lost"], ["flushall"], ["info"]])
      expect(await pod.redis(...words)).toMatch(/^NOAUTH/);
    for (const login of ["default", "orders", "admin"])
      expect(await pod.redis("auth", login, "any")).toMatch(/^WRONGPASS/);
    const annotations = { "pika.io/connection-from": "default/demo/orders" };
    await strangers.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "redis", annotations } });
    // The rotation shows that the operator has reconciled the table since that Secret was created.
    const stringData = { password: "rotated-by-the-test" };
    await stage.kubectl([
      "patch",
      "secret",
      "demo.orders.password",
      "--type=merge",
      "-p",
      JSON.stringify({ stringData }),
    ]);
    const read = async (place: StageNamespace) =>
      JSON.parse(await place.kubectl(["get", "secret", "redis", "-o", "json"])).data;
    await shop.wait("the new password", async () => atob((await read(shop)).password) === stringData.password);
    expect(await read(strangers)).toBeUndefined();
  });
});
