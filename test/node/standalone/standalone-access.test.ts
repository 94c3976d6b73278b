import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { RunningNode } from "../../../node/node.ts";
import { PROGRAM_LAYOUT } from "../../kube/images/layout.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { freePort } from "../../support/free-port.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  SECRET,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { canConnectFromElsewhere, elsewhere } from "../../support/network/other-address.ts";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { ProcessCluster } from "../../support/processes/process-cluster.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const isRunnable = canConnectFromElsewhere();
const TABLE = { slots: 4, replicas: 1 };

let directory: string;
let node: RunningNode | undefined;
const warnings: string[] = [];
beforeEach(async () => {
  directory = makeFolder();
  warnings.length = 0;
});
afterEach(async () => {
  await node?.stop();
});

/** Starts a node without the `host` option, as `pika node` and the operator's pods do by default. */
async function start(values: Record<string, string>): Promise<RunningNode> {
  const log = { ...silentLogger, warn: (_fields: unknown, message: string) => void warnings.push(message) };
  node = createWholeNode({ host: undefined, dataDir: join(directory, "data"), ...values }, { log });
  await node.start();
  return node;
}

/** Connects to the node at `host`, sends the commands, and returns the raw replies. */
async function ask(host: string | undefined, ...lines: readonly string[]): Promise<string> {
  const client = new RespClient(node?.clientPort ?? 0, { host: host ?? "" });
  for (const line of lines) client.send(Buffer.from(`${line}\r\n`));
  await client.until(() => client.received.split("\r\n").length > lines.length || client.isClosed);
  client.close();
  return client.received;
}

test.runIf(isRunnable)(
  "a new node without a password accepts only loopback clients until protected mode is turned off",
  async () => {
    await start({});
    expect(await ask(elsewhere, "PING")).toMatch(
      /^-DENIED Redis is running in protected mode .* from the outside\.\s*$/,
    );
    expect(await ask("127.0.0.1", "PING", "CONFIG SET protected-mode no")).toBe("+PONG\r\n+OK\r\n");
    expect(await ask(elsewhere, "PING")).toBe("+PONG\r\n");
    await node?.stop();
    await start({});
    expect(await ask(elsewhere, "PING")).toMatch(/^-DENIED /);
    await node?.stop();
    await start({ protectedMode: "false" });
    expect(await ask(elsewhere, "PING")).toBe("+PONG\r\n");
  },
);

test.runIf(isRunnable)("protected mode holds after a restart, and the log has the remedy", async () => {
  await start({});
  await node?.stop();
  await start({});
  expect(await ask(elsewhere, "PING")).toMatch(/^-DENIED /);
  expect(warnings.join("\n")).toMatch(/--password-file.*PIKA_PROTECTED_MODE=false/);
});

test.runIf(isRunnable)("protected mode holds with the environment of the container image", async () => {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const variables = PROGRAM_LAYOUT.environment.map((line) => line.split("="));
  const environment = Object.fromEntries(variables.filter(([name]) => name !== "PATH"));
  const { port } = await cluster.startAlone({ environment, flags: ["--host", "0.0.0.0"] });
  const client = new RespClient(port, { host: elsewhere ?? "" });
  await client.send("PING\r\n").expect("-DENIED Redis is running in protected mode");
});

test("a changed password file closes the connections whose password it no longer has", async () => {
  const passwordFile = join(directory, "password");
  await writeFile(passwordFile, "first\nsecond\n");
  const { clientPort } = await start({ passwordFile, host: "127.0.0.1" });
  const [first, second] = [await RespClient.connect(clientPort), await RespClient.connect(clientPort)];
  expect([await first.call("AUTH first"), await second.call("AUTH second")]).toEqual(["OK", "OK"]);
  await writeFile(passwordFile, "second\n");
  await first.closed();
  expect(await second.call("PING")).toBe("PONG");
  second.close();
});

test.runIf(isRunnable)("--password-file lets remote clients log in, and is reloaded when it changes", async () => {
  const passwordFile = join(directory, "password");
  await writeFile(passwordFile, "first\n");
  await start({ passwordFile });
  expect(await ask(elsewhere, "PING")).toMatch(/^-NOAUTH/);
  expect(await ask(elsewhere, "AUTH first", "SET a 1", "CONFIG GET port")).toMatch(/^\+OK\r\n\+OK\r\n\*2\r\n/);
  await writeFile(passwordFile, "second\r\nthird");
  await waitFor(async () => (await ask(elsewhere, "AUTH third")) === "+OK\r\n");
  expect(await ask("127.0.0.1", "AUTH first")).toMatch(/^-WRONGPASS/);
  await node?.stop();
  await writeFile(passwordFile, Buffer.from("\uFEFFfourth\r\n", "utf16le"));
  await start({ passwordFile });
  expect(await ask(elsewhere, "AUTH fourth")).toBe("+OK\r\n");
  await node?.stop();
  await writeFile(passwordFile, "\uFEFFfifth\r");
  await start({ passwordFile });
  expect(await ask(elsewhere, "AUTH fifth")).toBe("+OK\r\n");
  await node?.stop();
  await writeFile(passwordFile, "\n");
  await expect(start({ passwordFile })).rejects.toThrow("is empty");
});

/** Starts a manager with the table `default`, which has neither a password nor `access`. Returns its client and a member's flags. */
async function startCluster() {
  const play = new Playground();
  onTestFinished(() => play.stop());
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  const client = play.client([manager]);
  await client.putCluster(putClusterRequest(1));
  await client.putTable("default", putTableRequest(TABLE));
  const secretFile = join(directory, "secret");
  await writeFile(secretFile, SECRET);
  const ports = { port: `${await freePort()}`, peerPort: `${await freePort()}` };
  const flags = { name: "demo-node-0", zone: "a", managers: manager.url, announceHost: "127.0.0.1", secretFile };
  return { client, flags: { ...ports, ...flags } };
}

test.runIf(isRunnable)(
  "a cluster member refuses remote clients of a table until it has a password or is declared open",
  async () => {
    const { client, flags } = await startCluster();
    await start(flags);
    const denied = /^-DENIED table 'default' has no password.*access: Open/;
    expect(await ask(elsewhere, "SET a 1")).toMatch(denied);
    expect(await ask("127.0.0.1", "SET a 1", "CONFIG SET protected-mode no")).toBe("+OK\r\n+OK\r\n");
    expect(await ask(elsewhere, "EXISTS a")).toBe(":1\r\n");
    expect(await ask("127.0.0.1", "CONFIG SET protected-mode yes")).toBe("+OK\r\n");
    expect(await ask(elsewhere, "EXISTS a")).toMatch(denied);

    await client.putTable("default", putTableRequest({ ...TABLE, passwordHashes: [sha256("pw")] }));
    await expect.poll(() => ask(elsewhere, "AUTH pw", "EXISTS a")).toBe("+OK\r\n:1\r\n");
    await client.putTable("default", putTableRequest({ ...TABLE, access: "Open" }));
    await expect.poll(() => ask(elsewhere, "EXISTS a")).toBe(":1\r\n");
    await node?.stop();
    await expect(start({ ...flags, passwordFile: flags.secretFile })).rejects.toThrow("without --managers");
  },
);

test.runIf(isRunnable)(
  "a cluster member without protected mode, like the operator's, accepts remote clients",
  async () => {
    const { flags } = await startCluster();
    await start({ ...flags, protectedMode: "false" });
    expect(await ask(elsewhere, "SET a 1", "CONFIG GET protected-mode")).toMatch(/^\+OK\r\n.*\r\nno\r\n$/s);
  },
);
