/** An imitation of AWS STS on loopback, over TLS. It returns the same credentials for every role. */

import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { S3Refusal } from "./s3-proxy.ts";

export interface StsServer {
  readonly port: number;
  /** The `Action` parameter of each request so far, such as AssumeRole. */
  readonly actions: string[];
  /** If set, every request gets this error reply. */
  refusal: S3Refusal | undefined;
  close(): void;
}

export async function startStsServer(
  tls: { readonly cert: string; readonly key: string },
  keys: { readonly id: string; readonly secret: string },
): Promise<StsServer> {
  const credentials = `<Credentials><AccessKeyId>${keys.id}</AccessKeyId><SecretAccessKey>${keys.secret}</SecretAccessKey><Expiration>2099-01-01T00:00:00Z</Expiration></Credentials>`;
  const server = createServer({ cert: tls.cert, key: tls.key }, async (request, response) => {
    const action = new URLSearchParams(Buffer.concat(await request.toArray()).toString()).get("Action") ?? "";
    sts.actions.push(action);
    const { status = 200, code, message } = sts.refusal ?? {};
    const body = code
      ? `<ErrorResponse><Error><Type>Sender</Type><Code>${code}</Code><Message>${message}</Message></Error></ErrorResponse>`
      : `<${action}Response><${action}Result>${credentials}</${action}Result></${action}Response>`;
    response.writeHead(status, { "content-type": "text/xml" }).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const sts: StsServer = {
    port: (server.address() as AddressInfo).port,
    actions: [],
    refusal: undefined,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
  return sts;
}
