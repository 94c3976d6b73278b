/** Tests that processes without internal TLS talk only within their machine, unless the network is trusted. */

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { archiverOptions } from "../../../../backup/archiver/archiver-options.ts";
import { ClusterClient } from "../../../../backup/archiver/cluster-client.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { leavesMachine, refuseClearText } from "../../../../node/base/network/clear-text.ts";
import { readOptions } from "../../../../node/base/options.ts";
import { managerOptions } from "../../../../operator/manager-options.ts";
import { runManager } from "../../../../operator/manager-process.ts";
import { freePort } from "../../../support/free-port.ts";
import { canConnectFromElsewhere, elsewhere } from "../../../support/network/other-address.ts";
import { createWholeNode } from "../../../support/nodes/whole-node.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

const REMEDY = /--inner-tls-dir, or --trusted-network true/;
const layersOf = (values: Record<string, string>) => [{ describe: String, values }];

function filesOf(): { secretFile: string; dataDir: string } {
  const directory = makeFolder();
  writeFileSync(join(directory, "secret"), "a secret of the cluster");
  return { secretFile: join(directory, "secret"), dataDir: join(directory, "data") };
}

test("loopback and wildcard addresses need nothing, and others need internal TLS or the flag", () => {
  const check =
    (place: string, options = {}) =>
    () =>
      refuseClearText({ innerTlsDir: "", trustedNetwork: false, ...options }, { "--flag": [place] });
  for (const place of ["", "0.0.0.0", "::", "127.0.0.2", "localhost", "http://[::1]:1"]) check(place)();
  for (const place of ["192.0.2.1", "fd00::2", "127.example", "http://manager.example:9230"]) {
    expect(check(place)).toThrow(`--flag ${place} is not on loopback`);
    check(place, { innerTlsDir: "/tls" })();
    check(place, { trustedNetwork: true })();
  }
  const leaves = (remoteAddress: string) => leavesMachine({ remoteAddress, localAddress: "192.0.2.1" });
  expect(["::ffff:127.0.0.1", "192.0.2.1", "192.0.2.2"].map(leaves)).toEqual([false, false, true]);
});

test("a node, a manager and an archiver refuse to start if their options name another machine", async () => {
  const node = createWholeNode({ ...filesOf(), managers: "http://127.0.0.1:1", announceHost: "node.example" });
  await expect(node.start()).rejects.toThrow(REMEDY);
  const manager = readOptions(managerOptions, layersOf({ ...filesOf(), announceUrl: "http://manager.example:1" }));
  await expect(runManager(manager, { signal: AbortSignal.abort(), programVersion: "0" })).rejects.toThrow(REMEDY);
  const archiver = readOptions(archiverOptions, layersOf({ managers: "http://manager.example:1" }));
  expect(() => new ClusterClient("archiver", archiver)).toThrow(REMEDY);
});

test.runIf(canConnectFromElsewhere()).each(["false", "true"])(
  "running processes accept another machine's connections only if --trusted-network is true: %s",
  async (trustedNetwork) => {
    const [port, peerPort] = [await freePort(), await freePort()];
    const values = { ...filesOf(), host: "127.0.0.1", port: `${port}`, logLevel: "silent", trustedNetwork };
    const stopping = new AbortController();
    const deps = { signal: stopping.signal, programVersion: "0.8.0" };
    const manager = runManager(readOptions(managerOptions, layersOf(values)), deps);
    const warnings: string[] = [];
    const log = {
      ...silentLogger,
      warn: (fields: object) => void warnings.push(JSON.stringify(fields)),
      child: () => log,
    };
    const place = { managers: `http://127.0.0.1:${port}`, port: `${await freePort()}`, peerPort: `${peerPort}` };
    const node = createWholeNode({ ...filesOf(), ...place, trustedNetwork }, { log });
    onTestFinished(async () => {
      await node.stop();
      stopping.abort();
      await manager;
    });
    await node.start();
    const dial = (to: number) => connect({ host: "127.0.0.1", port: to, localAddress: elsewhere ?? "" });
    const get = async (path: string) => String((await once(dial(port).end(`GET ${path} HTTP/1.0\r\n\r\n`), "data"))[0]);
    expect(await get("/healthz")).toContain("200 OK");
    expect(await get("/v1/status")).toMatch(trustedNetwork === "true" ? /401/ : /403/);
    dial(peerPort)
      .on("error", () => {})
      .end();
    const refusal = await waitFor(() => warnings.find((line) => line.includes(`"from":"${elsewhere}:`)));
    expect(REMEDY.test(refusal)).toBe(trustedNetwork === "false");
  },
);
