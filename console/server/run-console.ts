/**
 * `pika console`: serves the web page on 127.0.0.1, and prints one-time login links for it.
 * It accesses the cluster with the credentials of the user who runs the command.
 */

import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { getRequestListener } from "@hono/node-server";
import { aborted } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { createServer } from "../../node/base/network/node-http.ts";
import type { Output } from "../../operator/cli/output.ts";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import { Actions, type ConsoleTarget } from "./actions.ts";
import { ClusterViews, type ViewDeps } from "./cluster-views.ts";
import { createApp } from "./console-app.ts";
import { loadPage } from "./page-files.ts";
import { Tickets } from "./tickets.ts";

export interface ConsoleOptions {
  /** The port to listen on. 0 chooses any free port. */
  readonly port: number;
  readonly isReadOnly: boolean;
  readonly version: string;
  readonly target: ConsoleTarget;
}

export interface ConsoleDeps extends ViewDeps {
  /** The caller must close this client. */
  readonly managers: ManagerClient;
  readonly output: Output;
  readonly signal: AbortSignal;
  /**
   * The terminal's input. Pressing Enter prints a new login link.
   * If the input is closed, a new link is printed whenever one is used.
   */
  readonly input: NodeJS.ReadableStream;
  /** Overrides the page's files, by file name. By default, `loadPage` loads them. */
  readonly page?: ReadonlyMap<string, string>;
}

const HOST = "127.0.0.1";
const MAX_SESSIONS = 32;
const MAX_CONNECTIONS = 256;
const REQUEST_TIMEOUT_MS = 10_000;

/** Serves until `signal` aborts. @throws OperatingError `CannotListen` or `PageMissing`. */
export async function runConsole(options: ConsoleOptions, deps: ConsoleDeps): Promise<void> {
  const { target, version } = options;
  const hasReadOnlyToken = deps.managers.isReadOnly;
  const isReadOnly = options.isReadOnly || hasReadOnlyToken;
  const { output, clock, signal } = deps;
  const links = new Tickets<true>({ limit: 1 }, clock);
  const sessions = new Tickets<true>({ limit: MAX_SESSIONS }, clock);
  const { name, place, program } = target;
  const cluster = {
    name,
    place,
    program,
    consoleVersion: version,
    isReadOnly,
    ...(hasReadOnlyToken && { hasReadOnlyToken }),
  };
  let hasInput = true;
  const printLink = (): void => {
    const { port } = server.address() as AddressInfo;
    output.line(`  http://${HOST}:${port}/#token=${links.issue(true)}`);
  };
  const app = createApp({
    target,
    page: deps.page ?? (await loadPage()),
    views: new ClusterViews({ target, cluster }, deps),
    actions: new Actions({ target, isReadOnly }, deps),
    openSession: (token) => {
      if (!links.redeem(token)) return undefined;
      output.line(hasInput ? "A browser has used the link." : "A browser has used the link. The next one is:");
      if (!hasInput) printLink();
      return sessions.issue(true);
    },
    isSession: (session) => sessions.find(session) === true,
    report: (line) => output.line(line),
  });
  const server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, getRequestListener(app.fetch));
  server.maxConnections = MAX_CONNECTIONS;
  await listen(server, options.port);
  output.line(`The console of ${name} (${place})${isReadOnly ? ", read-only," : ""} is at:`);
  printLink();
  output.line("The link works once. Press Enter for a new one, and Ctrl-C to stop.");
  if (hasReadOnlyToken) output.line("It has only the read-only token, so it offers no actions and shows no keys.");
  const lines = createInterface({ input: deps.input, terminal: false });
  const endInput = (): void => {
    hasInput = false;
  };
  lines.on("line", printLink).on("close", endInput).on("error", endInput);
  await aborted(signal);
  lines.close();
  server.close().closeAllConnections();
  await once(server, "close");
}

async function listen(server: Server, port: number): Promise<void> {
  try {
    await once(server.listen(port, HOST), "listening");
  } catch (error) {
    const why = codeOf(error) === "EADDRINUSE" ? "it is in use" : messageOf(error);
    const text = `the console cannot listen on port ${port} (${why}): choose another --port, or omit it`;
    throw new OperatingError("CannotListen", text, { cause: error });
  }
}
