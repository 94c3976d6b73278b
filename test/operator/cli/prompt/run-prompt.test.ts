import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { PassThrough } from "node:stream";
import { afterEach, expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { messageOf } from "../../../../node/base/errors.ts";
import { ReplyReader } from "../../../../operator/cli/prompt/reply-reader.ts";
import { formatRawReply } from "../../../../operator/cli/prompt/reply-text.ts";
import { runPrompt } from "../../../../operator/cli/prompt/run-prompt.ts";
import { waitFor } from "../../../support/wait-for.ts";

let server: Server;
afterEach(() => void server.close());

/**
 * Opens a prompt on a fake server. The server replies OK, except that it disconnects at `crash` and never answers `blpop`.
 * `seen` collects the commands of each connection.
 */
async function open(isTTY: boolean) {
  const seen: string[][] = [];
  server = createServer((socket: Socket) => {
    const [reader, commands] = [new ReplyReader(), [] as string[]];
    seen.push(commands);
    socket
      .on("error", () => {})
      .on("data", (chunk: Buffer) => {
        for (const command of reader.push(chunk)) {
          const line = formatRawReply(command).toString().trim().replaceAll("\n", " ");
          commands.push(line);
          if (line === "crash") socket.destroy();
          else if (line !== "blpop") socket.write("+OK\r\n");
        }
      });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const tls = { isTls: false, ca: undefined, tlsServerName: undefined };
  const address = {
    side: "target",
    label: "t",
    host: "127.0.0.1",
    port,
    user: "admin",
    password: "pw",
    database: undefined,
    ...tls,
  } as const;
  const [stdin, stdout] = [Object.assign(new PassThrough(), { isTTY }), Object.assign(new PassThrough(), { isTTY })];
  let text = "";
  stdout.on("data", (chunk) => {
    text += chunk;
  });
  const deps = {
    stdio: { stdin, stdout, stderr: stdout },
    clock: new SystemClock(),
    signal: new AbortController().signal,
  };
  const ended = runPrompt({ table: "orders", address, cluster: "demo", words: [], isRaw: false }, deps).catch(
    messageOf,
  );
  return { seen, stdin, ended, text: () => text };
}

test("piped commands stop when the connection is lost, so that the rest of a transaction does not run outside MULTI", async () => {
  const { seen, stdin, ended } = await open(false);
  stdin.end("multi\ncrash\nset a 1\nexec\n");
  expect(await ended).toMatch(/^line 2: the connection was lost .*may or may not have run; the transaction has ended$/);
  expect(seen).toEqual([["AUTH admin pw", "SELECT orders", "multi", "crash"]]);
});

test("a script stops at a line whose quotes are not closed", async () => {
  const { seen, stdin, ended } = await open(false);
  stdin.end('\nset a "1\ndel b\n');
  expect(await ended).toMatch(/^line 2: a quote is not closed/);
  expect(seen[0]).toHaveLength(2);
});

test("after a lost connection or Ctrl-C, the prompt reconnects to the same table and database without resending the command", async () => {
  const { seen, stdin, ended, text } = await open(true);
  await waitFor(() => text().includes("demo/orders> "));
  stdin.write("select 3\rcrash\rblpop\r");
  await waitFor(() => seen[1]?.includes("blpop"));
  stdin.write("\x03");
  await waitFor(() => text().includes("interrupted\n"));
  stdin.write("multi\rquit\r");
  expect(await ended).toBe(true);
  const login = ["AUTH admin pw", "SELECT orders"];
  expect(seen).toEqual([
    [...login, "select 3", "crash"],
    [...login, "SELECT 3", "blpop"],
    [...login, "SELECT 3", "multi"],
  ]);
  expect(text()).toContain("demo/orders[3](TX)> ");
});
