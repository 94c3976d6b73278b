/**
 * A script that name-resolver.test.ts runs in its own namespaces with `runSealed`.
 * It reports whether names still resolve, and clients still connect, while the DNS lookups of other names hang.
 */

import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { Channel, connectivityState, credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { SystemClock } from "../../../node/base/clock.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { installNameResolver } from "../../../node/base/network/lookup-hook.ts";
import { endSealed, readSealedInput } from "../processes/sealed.ts";
import { waitFor } from "../wait-for.ts";
import { serveZone } from "./sealed-dns.ts";

const { names } = readSealedInput<{ names: string[] }>();
const RECORDS: Record<string, number[][]> = {
  "peer.shop.svc.test": [[127, 0, 0, 1]],
  "peer.svc.test": [[127, 0, 0, 2]],
  "far.svc.test": [[127, 0, 0, 3]],
  "one.dot": [[127, 0, 0, 4]],
  "one.dot.svc.test": [[127, 0, 0, 5]],
  "has.two.dots": [[127, 0, 0, 6]],
  "has.two.dots.svc.test": [[127, 0, 0, 7]],
  "listed.shop.svc.test": [[127, 0, 0, 8]],
  "both.svc.test": [
    [10, 0, 0, 1],
    [0x20, 1, 0x0d, 0xb8, ...Array(11).fill(0), 1],
  ],
};
const silence = Promise.withResolvers<undefined>();
await serveZone({
  find: async (name) => (name.startsWith("dead") ? await silence.promise : RECORDS[name]),
  resolvConf: "search shop.svc.test svc.test\noptions ndots:2 timeout:10 attempts:1",
  hosts: "127.0.0.1 localhost\n127.0.0.9 other Listed # far\n",
});
for (const command of [
  "link add one type veth peer name two",
  "address add 10.0.0.1/24 dev one",
  "address add 2001:db8::1/64 dev one nodad",
  "link set one up",
  "link set two up",
])
  execFileSync("ip", command.split(" "));

const resolveAll = () =>
  Promise.all(
    names.map((name) => dns.promises.lookup(name, { all: true }).then((all) => all.map((one) => one.address), codeOf)),
  );
const bySystem = await resolveAll();

const clock = new SystemClock();
installNameResolver(clock);
await once(createServer((_, response) => response.end()).listen(80, "127.0.0.1"), "listening");
await new Promise((resolve) => new Server().bindAsync("127.0.0.1:81", ServerCredentials.createInsecure(), resolve));
const failed: string[] = [];
for (const host of ["dead0", "dead1", "dead2"]) connect({ host, port: 80 }).on("error", () => failed.push(host));

const meanwhile = await resolveAll();
await once(connect({ host: "peer", port: 80 }), "connect");
await new HttpClient(clock).send({ method: "GET", url: "http://peer/", timeoutMs: 60_000 });
const channel = new Channel("peer:81", credentials.createInsecure(), {});
await waitFor(() => channel.getConnectivityState(true) === connectivityState.READY || undefined);
const hasFirstFailed = failed.includes("dead0");
// Let the hanging lookups finish, because a process cannot exit while getaddrinfo runs.
silence.resolve(undefined);
await waitFor(() => failed.length === 3 || undefined);
endSealed(JSON.stringify({ bySystem, meanwhile, hasFirstFailed }), 0);
