import { expect, test } from "vitest";
import { command } from "../../support/clients/resp-client.ts";
import { openHarness } from "../../support/nodes/open-nodes.ts";

const REFUSAL =
  "-ERR 'setbit' needs feature level 2: wait until all nodes run 0.2.0 and the level has risen, which 'pika status' shows\r\n";

test("a command that needs feature level 2 is refused below that level, also inside MULTI", async () => {
  const harness = await openHarness();
  harness.topology.replace({ featureLevel: 1 });
  const client = await harness.client();
  const setbit = command("SETBIT", "k", 1, 1);
  const transaction = command("MULTI") + command("APPEND", "k", "!") + setbit + command("EXEC");

  await client.send(setbit).expect(REFUSAL);
  await client
    .send(transaction)
    .expect(`+OK\r\n+QUEUED\r\n${REFUSAL}-EXECABORT Transaction discarded because of previous errors.\r\n`);
  await client.send(command("EXISTS", "k")).expect(":0\r\n");

  harness.topology.replace({ featureLevel: 2 });
  await client.send(setbit).expect(":0\r\n");
  await client.send(transaction).expect("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:1\r\n");
  await client.send(command("GET", "k")).expect("$2\r\n@!\r\n");
  expect(client.received).toBe("");
});
