/** Valkey GLIDE with one client for each zone. It follows the protocol of test/apps/zones.ts. */

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { GlideClusterClient } from "@valkey/valkey-glide";

const addresses = process.env.NODE_PORTS.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const keyCount = Number(process.env.KEY_COUNT);
const clients = new Map();
for (const clientAz of process.env.ZONES.split(",")) {
  const options = { addresses, clientAz, readFrom: "AZAffinityReplicasAndPrimary", requestTimeout: 10_000 };
  clients.set(clientAz, await GlideClusterClient.createClient(options));
}

for await (const zone of createInterface({ input: process.stdin })) {
  try {
    for (let i = 0; i < keyCount; i++) assert.equal(await clients.get(zone).get(`key:${i}`), `value:${i}`);
    console.log("round ok");
  } catch (error) {
    if (error instanceof assert.AssertionError) throw error;
    console.log(`round failed: ${error.message}`);
  }
}
for (const client of clients.values()) client.close();
