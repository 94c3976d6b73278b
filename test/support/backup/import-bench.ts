/** Helpers for tests of `pika import`: source and target servers, a proxy that can rewrite commands, and an import runner. */

import { spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { runImport } from "../../../migrate/import/run-import.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { ImportOptions } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { PLAIN_REPLIES, ReplyParser } from "../../../operator/redis/reply-parser.ts";
import { type Decoded, decodeReplies } from "../clients/reply-decoder.ts";
import { RespClient } from "../clients/resp-client.ts";
import { type Ask, readValue } from "../commands/random-values.ts";
import { freePort } from "../free-port.ts";
import { LiveNode, type LiveNodeOptions } from "../nodes/live-node.ts";
import { makeFolder } from "../temporary-folder.ts";
import { waitFor } from "../wait-for.ts";

/** The source or the target of an import: a server with a connected client. It lasts until the end of the test. */
export interface TestEnd {
  readonly port: number;
  readonly url: string;
  readonly ask: Ask;
  readonly send: (commands: readonly (readonly string[])[]) => Promise<Decoded[]>;
}

export async function openEnd(port: number): Promise<TestEnd> {
  const socket = await waitFor(() => RespClient.connect(port));
  onTestFinished(() => socket.close());
  const send: TestEnd["send"] = async (commands) => decodeReplies(Buffer.concat(await socket.exchange(commands)));
  const ask: Ask = (...command) => socket.call(command);
  return { port, url: `redis://127.0.0.1:${port}`, ask, send };
}

export function startRedis(...options: readonly string[]): Promise<TestEnd> {
  return startProgram("redis-server", ["--save", "", ...options]);
}

/** Starts a server that takes the options `--bind`, `--port` and `--dir` as redis-server does. */
export async function startProgram(program: string, options: readonly string[]): Promise<TestEnd> {
  const port = await freePort();
  const usual = ["--bind", "127.0.0.1", "--port", String(port), "--dir", makeFolder()];
  const child = spawn(program, [...usual, ...options], { stdio: "ignore" });
  const exited = once(child, "exit");
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await exited;
  });
  return await openEnd(port);
}

export async function startTable(options: LiveNodeOptions = {}): Promise<TestEnd> {
  const node = await LiveNode.start({ cacheBytes: 32 * 1024 * 1024, ...options });
  onTestFinished(() => node.stop());
  return await openEnd(node.port);
}

/**
 * Returns the command that the proxy forwards instead of `command`.
 * With "cut", the proxy forwards the original, and closes the client's connection before the reply.
 * With "drop", it forwards nothing, and closes the connection after the replies to the earlier commands.
 */
export type Rewrite = (command: readonly string[]) => readonly string[] | "cut" | "drop";

/** Starts a proxy for the server `to`, and returns its URL. `rewrite` can use `connection` to tell the proxy's clients apart. */
export async function startProxy(
  to: TestEnd,
  rewrite: (command: readonly string[], connection: object) => ReturnType<Rewrite>,
): Promise<string> {
  const server = createServer((client) => {
    const upstream = connect(to.port, "127.0.0.1");
    const parser = new ReplyParser(PLAIN_REPLIES, {
      maxBytes: () => Number.POSITIVE_INFINITY,
      take(reply) {
        if (client.destroyed) return;
        const command = (reply as Buffer[]).map((part) => part.toString("latin1"));
        const rewritten = rewrite(command, client);
        if (rewritten === "drop") return void upstream.end();
        const parts = rewritten === "cut" ? command : rewritten;
        upstream.write(
          `*${parts.length}\r\n${parts.map((part) => `$${part.length}\r\n${part}\r\n`).join("")}`,
          "latin1",
        );
        if (rewritten === "cut") client.destroy();
      },
    });
    client.setNoDelay().on("data", (chunk: Buffer) => parser.push(chunk));
    upstream.setNoDelay().on("data", (chunk: Buffer) => client.destroyed || client.write(chunk));
    client.on("close", () => upstream.end());
    upstream.on("close", () => client.destroy());
    for (const socket of [client, upstream]) socket.on("error", () => undefined);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `redis://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export interface ImportRun {
  /** Whether everything was copied, or the message of the error that the import threw. */
  readonly result: boolean | string;
  readonly text: string;
}

export async function importBetween(
  source: string,
  target: string,
  more: Partial<ImportOptions> & { readonly signal?: AbortSignal } = {},
): Promise<ImportRun> {
  const written: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (part) => written.push(part) });
  const { signal = new AbortController().signal, ...options } = more;
  const usual = { isReplacing: false, stateFile: join(makeFolder(), "state.json"), patienceSeconds: 20 };
  const result = await runImport(
    { source: { url: source }, target: { url: target }, ...usual, ...options },
    { clock: new SystemClock(), output, random: () => 0, signal },
  ).catch((error: Error) => error.message);
  return { result, text: written.join("") };
}

/** Returns, for each key on the servers, its type, a digest of its value, and whether it has an expiry. */
export async function readAll(...ends: readonly TestEnd[]): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = {};
  for (const { ask } of ends) {
    for (const key of (await ask("KEYS", "*")) as string[]) {
      const [type, contents] = await readValue(ask, key);
      all[key] = [
        type,
        hash("sha256", ([contents] as unknown[]).flat(9).join("\u0100")),
        (await ask("PTTL", key)) !== -1,
      ];
    }
  }
  return all;
}
