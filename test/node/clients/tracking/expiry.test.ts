import { expect, it } from "vitest";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";

it("a tracked key is invalidated when it expires untouched, even for the NOLOOP client that set its expiry", async () => {
  const node = await LiveNode.start();
  const reader = new RespClient(node.server.port);
  try {
    await reader.pipeline("HELLO 3", "SELECT 2", "CLIENT TRACKING on NOLOOP", "GET k", "SET k v PX 1");
    expect(await reader.takePushes(1)).toEqual([["invalidate", ["k"]]]);
  } finally {
    reader.socket.destroy();
    await node.stop();
  }
});
