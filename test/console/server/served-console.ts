/** Runs the console's server in the test's process, and provides an API client that can send any HTTP header. */

import { once } from "node:events";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import type { Action, Outcome, Overview, Preview, SessionReply } from "../../../console/api/views.ts";
import type { ConsoleTarget } from "../../../console/server/actions.ts";
import { type ConsoleDeps, type ConsoleOptions, runConsole } from "../../../console/server/run-console.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { request } from "../../../node/base/network/node-http.ts";
import { Output } from "../../../operator/cli/output.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { waitFor } from "../../support/wait-for.ts";

export const LOCAL: ConsoleTarget = { name: "demo", program: "pika", place: "local", flags: [] };
export const ON_KUBERNETES: ConsoleTarget = {
  name: "demo",
  program: "kubectl pika",
  place: "context test, namespace shop",
  flags: ["-n", "shop"],
  namespace: "shop",
};
export const REMOTE: ConsoleTarget = { ...LOCAL, name: "cluster", place: "http://m", flags: ["--manager", "http://m"] };

interface Call {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The request body. A string is sent unchanged, and any other value as JSON. */
  readonly body?: unknown;
}

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** The parsed body of a JSON reply, or a falsy value for any other reply. */
  readonly body: unknown;
}

export class ConsoleClient {
  readonly port: number;
  session = "";

  constructor(port: number) {
    this.port = port;
  }

  async call(path: string, { body, method = body === undefined ? "GET" : "POST", headers }: Call = {}): Promise<Reply> {
    const usual = { authorization: `Bearer ${this.session}`, "content-type": "application/json" };
    const sent = request({ host: "127.0.0.1", port: this.port, path, method, headers: { ...usual, ...headers } });
    // Ignore write errors, because the server may refuse a request and close the connection before the whole body is sent.
    sent.on("error", () => {}).end(typeof body === "string" ? body : JSON.stringify(body));
    const [reply] = (await once(sent, "response")) as [IncomingMessage];
    const said = await text(reply);
    const isJson = reply.headers["content-type"]?.startsWith("application/json");
    return { status: reply.statusCode ?? 0, headers: reply.headers, text: said, body: isJson && JSON.parse(said) };
  }

  /** Returns the reply's parsed body. @throws Error with the status and the body, unless the status is 200. */
  async ask<T>(path: string, body?: unknown): Promise<T> {
    const reply = await this.call(path, { body });
    if (reply.status !== 200) throw new Error(`${reply.status} ${reply.text}`);
    return reply.body as T;
  }

  async logIn(token: string): Promise<void> {
    this.session = (await this.ask<SessionReply>("/api/session", { token })).session;
  }

  /** Polls `path` until `isWanted` accepts the view, and returns that view. */
  until<T = Overview>(isWanted: (view: T) => unknown, path = "/api/overview"): Promise<T & {}> {
    const poll = async () => {
      const view = await this.ask<T>(path);
      if (!isWanted(view)) throw new Error(JSON.stringify({ ...view, history: undefined }));
      return view;
    };
    return waitFor(poll, { what: `${isWanted}` });
  }

  preview(action: Action): Promise<Preview> {
    return this.ask("/api/actions/preview", action);
  }

  confirm({ confirmation }: Preview): Promise<Outcome> {
    return this.ask("/api/actions/confirm", { confirmation });
  }
}

export function findLinks(output: string): { readonly port: number; readonly token: string }[] {
  return [...output.matchAll(/http:\/\/127\.0\.0\.1:(\d+)\/#token=(\w+)/g)].map(([, port, token = ""]) => ({
    port: Number(port),
    token,
  }));
}

export type ServeOptions = Partial<ConsoleOptions & Pick<ConsoleDeps, "listFindings">>;

/** Starts a console, and logs the returned `client` in with the console's first login link. */
export async function serveConsole(
  managers: ManagerClient,
  { listFindings = async () => [], ...options }: ServeOptions = {},
) {
  const stopping = new AbortController();
  const input = new PassThrough();
  const started = Promise.withResolvers<void>();
  let printed = "";
  const write = (part: string): void => {
    printed += part;
    started.resolve();
  };
  const running = runConsole(
    { port: 0, isReadOnly: false, version: "0.3.0", target: LOCAL, ...options },
    {
      managers,
      listFindings,
      input,
      output: new Output({ isTty: false, columns: 80, write }),
      clock: new SystemClock(),
      signal: stopping.signal,
      page: new Map([
        ["index.html", "<!doctype html>"],
        ["app.js", "export {};"],
      ]),
    },
  );
  await Promise.race([running, started.promise]);
  const [{ port, token } = { port: 0, token: "" }] = findLinks(printed);
  const client = new ConsoleClient(port);
  await client.logIn(token);
  return {
    client,
    input,
    printed: () => printed,
    /** Presses Enter in the console's terminal, and returns the token of the new login link. */
    newToken: async (): Promise<string> => {
      const count = findLinks(printed).length;
      input.write("\n");
      return (await waitFor(() => findLinks(printed)[count])).token;
    },
    stop: async (): Promise<void> => {
      stopping.abort();
      await running;
    },
  };
}
