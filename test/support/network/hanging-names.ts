/**
 * A script that hanging-lookups.test.ts runs in its own namespaces with `runSealed`.
 * It reports the hanging DNS lookups that had to time out before clients could connect to another name.
 */

import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { Channel, connectivityState, credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { SystemClock } from "../../../node/base/clock.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { endSealed, readSealedInput } from "../processes/sealed.ts";
import { waitFor } from "../wait-for.ts";
import { serveZone } from "./sealed-dns.ts";

const { hangingCount } = readSealedInput<{ hangingCount: number }>();
const RECORDS: Record<string, number[][]> = { "peer.svc.test": [[127, 0, 0, 1]] };
const silence = Promise.withResolvers<undefined>();
await serveZone({
  find: async (name) => (name.startsWith("dead") ? await silence.promise : RECORDS[name]),
  resolvConf: "search shop.svc.test svc.test\noptions ndots:2 timeout:10 attempts:1",
  hosts: "127.0.0.1 localhost\n",
});

await once(createServer((_, response) => response.end()).listen(80, "127.0.0.1"), "listening");
await new Promise((resolve) => new Server().bindAsync("127.0.0.1:81", ServerCredentials.createInsecure(), resolve));
const failed: number[] = [];
for (let i = 0; i < hangingCount; i++) connect({ host: `dead${i}`, port: 80 }).on("error", () => failed.push(i));

await once(connect({ host: "peer", port: 80 }), "connect");
await new HttpClient(new SystemClock()).send({ method: "GET", url: "http://peer/", timeoutMs: 60_000 });
const channel = new Channel("peer:81", credentials.createInsecure(), {});
await waitFor(() => channel.getConnectivityState(true) === connectivityState.READY || undefined);
const failedMeanwhile = [...failed];
// Let the hanging lookups finish, because a process cannot exit while getaddrinfo runs.
silence.resolve(undefined);
await waitFor(() => failed.length === hangingCount || undefined);
endSealed(JSON.stringify({ failedMeanwhile }), 0);
