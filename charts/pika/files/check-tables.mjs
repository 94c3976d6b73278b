// `helm test`: logs in to each table through the Service, and sends DBSIZE, which needs the leader of every slot.
// The test writes nothing, so it is safe for tables in use, read-only tables and standbys.
// This text is a container's argument, in which Kubernetes would replace two dollar signs in a row with one.

import { existsSync, readFileSync } from "node:fs";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";

const { host, port, directory, tables, needsCertificate, timeoutSeconds } = JSON.parse(process.argv[1]);
const deadlineMs = performance.now() + 1000 * timeoutSeconds;

function readSecret(name) {
  const path = `${directory}/${name}`;
  return existsSync(path) ? readFileSync(path, "utf8") : undefined;
}

function connect() {
  const chain = readSecret("server.crt");
  if (chain === undefined) return net.connect({ host, port });
  // The nodes' own certificate is pinned, because its Secret need not contain a CA, and it may name only external hosts.
  const [ca] = /-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/s.exec(chain);
  const pinned = { ca, allowPartialTrustChain: true, checkServerIdentity: () => undefined };
  return tls.connect({ host, port, ...pinned, cert: readSecret("client.crt"), key: readSecret("client.key") });
}

/** Sends commands whose replies have one line each, and returns those lines. */
async function send(commands) {
  const socket = connect().setEncoding("utf8");
  socket.setTimeout(10_000, () => socket.destroy(new Error("no reply within 10 s")));
  for (const words of commands) {
    const parts = words.flatMap((word) => ["$" + Buffer.byteLength(word), word]);
    socket.write([`*${words.length}`, ...parts, ""].join("\r\n"));
  }
  let text = "";
  for await (const chunk of socket) {
    text += chunk;
    const lines = text.split("\r\n").slice(0, -1);
    if (lines.length >= commands.length) return lines;
  }
  throw new Error(text.trim() || "the node closed the connection");
}

async function checkTable(table) {
  // A table without a password accepts any.
  const replies = await send([["AUTH", table, readSecret(`${table}.password`) ?? "any"], ["DBSIZE"]]);
  const error = replies.find((reply) => reply.startsWith("-"));
  if (error !== undefined) throw new Error(error.slice(1));
}

async function checkService() {
  const [reply] = await send([["PING"]]);
  if (!/^(\+PONG|-NOAUTH)/.test(reply)) throw new Error(reply);
}

async function retry(subject, check) {
  for (;;) {
    try {
      await check();
      return console.log(`${subject}: ok`);
    } catch (error) {
      if (performance.now() >= deadlineMs) {
        process.exitCode = 1;
        return console.error(`${subject} at ${host}:${port}: ${error.message || error.code}`);
      }
    }
    await sleep(1000);
  }
}

if (needsCertificate && readSecret("client.crt") === undefined) {
  console.error("the cluster requires a client certificate: set the value test.clientCertificateSecret");
  process.exit(1);
}
if (tables.length === 0) await retry("the Service", checkService);
for (const table of tables) await retry(`table ${table}`, () => checkTable(table));
