import { expect, it } from "vitest";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

const PUSHES = {
  "a plain RPUSH": [command("RPUSH", "jobs", "v"), ":1\r\n"],
  "a transaction": [
    command("MULTI") + command("RPUSH", "jobs", "v") + command("EXEC"),
    "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n",
  ],
} as const;

it.each(Object.entries(PUSHES))(
  "a worker that has closed on another I/O thread does not consume a job that is pushed by %s",
  async (_, push) => {
    const harness = await openHarness({ tables: [{ name: "default", slots: 1 }], server: { ioThreads: 2 } });
    const { clients } = (harness.nodes[0] as Harness["nodes"][number]).server;
    const producer = await harness.client();
    let lostCount = 0;
    for (let i = 0; i < 30; i++) {
      const worker = await harness.client();
      worker.send(command("BLPOP", "jobs", 0));
      await waitFor(() => clients.blockedCount === 1);
      worker.socket.destroy();
      await producer.send(push[0] + command("DEL", "jobs")).expect(push[1]);
      await producer.until(() => producer.received.length === 4);
      if (producer.received !== ":1\r\n") lostCount++;
      producer.received = "";
      await waitFor(() => clients.count === 1);
    }
    expect(lostCount).toBe(0);
  },
);
