import { createServer as createPlainServer } from "node:http";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { HttpClient } from "../../../../node/base/network/http-client.ts";
import {
  createTlsCredentials,
  fixedTls,
  listenerSettings,
  type TlsMaterial,
  type TlsSource,
} from "../../../../node/base/tls/credentials.ts";
import { refusalOf } from "../../../../node/base/tls/failures.ts";
import { TestCa, type TestCertificate } from "../../../support/network/certificates.ts";

type Identity = TestCertificate & { readonly ca: string };

const clock = new SystemClock();
const stops: (() => void)[] = [];
let authority: TestCa;
let other: TestCa;
let identity: Identity;

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  identity = await authority.identity("client");
});
afterAll(() => {
  for (const stop of stops) stop();
});

/** Starts an HTTPS server that replies with the name in the client's certificate, and with whether it trusts that client. */
async function serve(material: TlsMaterial): Promise<{ server: Server; url: string }> {
  const server = createServer(listenerSettings(createTlsCredentials(material)), (incoming, outgoing) => {
    const socket = incoming.socket as TLSSocket;
    const refusal = refusalOf(socket);
    const name = refusal?.kind === "none" ? "nobody" : socket.getPeerCertificate().subject.CN;
    outgoing.end(`${name}, ${refusal?.text ?? "right"}, ${socket.remotePort}`);
  });
  return { server, url: await listen(server) };
}

async function listen(server: Server | ReturnType<typeof createPlainServer>): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  stops.push(() => {
    server.closeAllConnections();
    server.close();
  });
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function clientOf(tls?: TlsSource): HttpClient {
  const client = new HttpClient(clock, tls);
  stops.push(() => client.close());
  return client;
}

async function ask(client: HttpClient, url: string): Promise<string> {
  return (await client.send({ method: "GET", url: `${url}/`, timeoutMs: 5000 })).body.toString();
}

describe("an HTTPS request", () => {
  test("presents the client's certificate if the client has one", async () => {
    const { url } = await serve(identity);
    expect(await ask(clientOf(fixedTls(identity)), url)).toMatch(/^client, right, /);
    expect(await ask(clientOf(fixedTls({ ca: identity.ca })), url)).toMatch(
      /^nobody, it presents no certificate: it needs --inner-tls-dir, /,
    );
  });

  test("with an untrusted, expired or not yet valid client certificate can be answered with the reason", async () => {
    const { url } = await serve(identity);
    const stranger = { ...(await other.issue("stranger")), ca: identity.ca + other.ca };
    expect(await ask(clientOf(fixedTls(stranger)), url)).toMatch(
      /^stranger, its certificate was issued by a CA that is not trusted/,
    );
    const late = await authority.identity("late", { fromDays: -9, untilDays: -1 });
    expect(await ask(clientOf(fixedTls(late)), url)).toMatch(/^late, its certificate has expired/);
    const early = await authority.identity("early", { fromDays: 1, untilDays: 2 });
    expect(await ask(clientOf(fixedTls(early)), url)).toMatch(/^early, its certificate is not valid yet/);
  });

  test("reuses the open connection until the certificate is renewed, and then presents the new certificate", async () => {
    const { url } = await serve(identity);
    const source = { current: createTlsCredentials(identity), onRenewed: () => () => {} };
    const client = clientOf(source);
    const before = await ask(client, url);
    expect(await ask(client, url)).toBe(before);
    source.current = createTlsCredentials(await authority.identity("renewed"));
    const [first, second] = [await ask(client, url), await ask(client, url)];
    expect(first).toMatch(/^renewed, right/);
    expect(second).toBe(first);
  });

  test("fails with an error that explains what is wrong with the server's certificate", async () => {
    const client = clientOf(fixedTls(identity));
    const cases: readonly [Promise<TlsMaterial>, string][] = [
      [other.identity("x"), "its certificate was issued by a CA that is not trusted here"],
      [authority.identity("x", { fromDays: -9, untilDays: -1 }), "its certificate has expired"],
      [authority.identity("x", { fromDays: 1, untilDays: 2 }), "its certificate is not valid yet"],
      [
        authority.identity("x", { names: ["node-7.example"] }),
        "its certificate is not valid for the host name that was used: IP: 127.0.0.1 is not in the cert's list",
      ],
    ];
    for (const [material, fault] of cases) {
      const { url } = await serve(await material);
      await expect(ask(client, url)).rejects.toMatchObject({
        code: "HttpFailed",
        message: expect.stringContaining(fault),
      });
      await expect(ask(client, url)).rejects.toThrow(`GET ${url}/: `);
    }
  });

  test("fails with an explanation if only one side is configured for TLS", async () => {
    const plain = await listen(createPlainServer((_, outgoing) => outgoing.end()));
    await expect(ask(clientOf(fixedTls(identity)), plain)).rejects.toThrow("it does not speak TLS");
    const { url } = await serve(identity);
    await expect(ask(clientOf(), url)).rejects.toThrow("give --inner-tls-dir or --ca-file");
    await expect(ask(clientOf(fixedTls(identity)), url.replace("https", "http"))).rejects.toThrow("use https://");
    await expect(ask(clientOf(), url.replace("https", "http"))).rejects.toMatchObject({ code: "HttpFailed" });
  });
});
