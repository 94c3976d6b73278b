/** Reads the keepalive settings that the kernel has for a client's connection. */

import { readdirSync } from "node:fs";
import { describe, expect, onTestFinished, test } from "vitest";
import { quietly } from "../../../../node/base/process/quietly.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { createWholeNode } from "../../../support/nodes/whole-node.ts";
import { sayNotRun } from "../../../support/not-run.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const IPPROTO_TCP = 6;
/** TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT. */
const OPTIONS = [4, 5, 6];

/** Returns the delay, the interval and the number of probes of each of this process's descriptors. */
function listKeepAlives(): number[][] {
  const signatures = { getsockopt: { arguments: ["i32", "i32", "i32", "buffer", "buffer"], return: "i32" } } as const;
  const { getsockopt } = quietly(() => process.getBuiltinModule("node:ffi").dlopen("libc.so.6", signatures)).functions;
  return readdirSync("/proc/self/fd").map((fd) =>
    OPTIONS.map((option) => {
      const value = Buffer.alloc(4);
      getsockopt(Number(fd), IPPROTO_TCP, option, value, Buffer.of(4, 0, 0, 0));
      return value.readInt32LE();
    }),
  );
}

describe.runIf(process.platform === "linux" || sayNotRun("keepalive settings", "they need Linux"))("keepalive", () => {
  test.each(["0", "1"])("sends three probes, a third of the delay apart, with %s I/O threads", async (ioThreads) => {
    const node = createWholeNode({ dataDir: makeFolder(), ioThreads, tcpKeepalive: "32767" });
    await node.start();
    onTestFinished(() => node.stop());
    const client = await RespClient.connect(node.clientPort);
    await client.ask("PING");
    await expect.poll(listKeepAlives).toContainEqual([32_767, 10_922, 3]);
    await expect(client.ask("CONFIG", "SET", "tcp-keepalive", "32768").then(String, String)).resolves.toContain(
      "32767",
    );
    client.close();
  });
});
