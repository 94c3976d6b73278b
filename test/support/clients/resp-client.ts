/**
 * The RESP client that all tests share. It never reconnects or retries. Strings are latin1, so each character is one byte.
 *
 * - `call`, `pipeline`, `ask`, `askAll` and `exchange` send commands and match replies to them. Calls may overlap.
 * - A malformed reply, or one that no command waits for, closes the connection and fails all calls with a WrongReply.
 * - `send` writes raw bytes. From then until the next command, incoming bytes are not parsed but appended to `received`.
 * - `socket.pause()` stops reading, and `socket.end()` half-closes.
 */

import { once } from "node:events";
import { connect, Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls, TLSSocket } from "node:tls";
import { assert, present } from "../../../node/base/assert.ts";
import { type Decoded, decodeReplies, isErrorReply } from "./reply-decoder.ts";
import { ReplySplitter } from "./reply-splitter.ts";

export type Word = string | number;
export type Words = readonly (Word | Buffer)[];
/** A command as a list of words, or as a string that is split at spaces. */
export type Command = string | Words;

/** A port, or the path of a Unix socket. */
export type Address = number | string;

export interface ClientOptions {
  /** By default 127.0.0.1. */
  readonly host?: string;
  readonly tls?: ConnectionOptions;
  /** The client's side stays open after the server has closed its own. */
  readonly allowHalfOpen?: boolean;
  /** If 2, the client treats RESP3-only types as malformed replies. The client never sends HELLO by itself. */
  readonly protocol?: 2 | 3;
  /** The connection fails if a call takes longer. By default calls have no deadline. */
  readonly timeoutMs?: number;
  readonly keepsHistory?: boolean;
}

/** The server answered with an error. */
export class ReplyError extends Error {}

/** The server sent malformed RESP, or a reply that no command was waiting for. */
export class WrongReply extends Error {}

/** The timeout of `until`. It is shorter than a test's timeout, so that the failure message can show what was received. */
const WAIT_MS = 50_000;
const AGGREGATE_NAME = /^[*>]\d+\r\n\$\d+\r\n([a-z-]+)\r\n/;
const MESSAGE = /^([ps]?message|invalidate|tracking-redir-broken)$/;
const CONFIRMATION = /^[ps]?(un)?subscribe$/i;
const MONITOR_TIME = /^\+\d+\.\d{6} (?=\[)/;

interface Batch {
  readonly commands: readonly Words[];
  readonly replies: Buffer[];
  readonly onDone: ((replies: Buffer[]) => void) | undefined;
  readonly result: PromiseWithResolvers<Buffer[]>;
}

export class RespClient {
  readonly socket: Socket;
  /** The raw bytes that have arrived since `send`, minus those that `expect` or `takeThrough` has consumed. */
  received = "";
  /**
   * Out-of-band data from the server: pub/sub messages, invalidations, MONITOR lines without their timestamps, and subscription
   * confirmations that no call is waiting for.
   */
  readonly pushes: Decoded[] = [];
  /** If set, pushes are passed to this callback and are not collected in `pushes`. */
  onPush: ((push: Decoded) => void) | undefined;
  isClosed = false;
  readonly #options: ClientOptions;
  readonly #splitter: ReplySplitter;
  readonly #history: Decoded[] | undefined;
  readonly #waiting: Batch[] = [];
  readonly #watchers = new Set<() => void>();
  #isParsing = false;
  /** Whether the client has ever subscribed. A RESP2 array can be a pub/sub message only after that. */
  #hasSubscribed = false;
  #failure: Error | undefined;

  /** Commands may be sent before the socket has connected. They fail if the connection is refused. */
  constructor(at: Address | Socket, options: ClientOptions = {}) {
    this.#options = options;
    this.#splitter = new ReplySplitter(options.protocol ?? 3);
    this.#history = options.keepsHistory ? [] : undefined;
    this.socket = at instanceof Socket ? at : openSocket(at, options);
    let cause: unknown;
    this.socket.on("error", (error) => (cause = error));
    this.socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    this.socket.on("close", () => {
      this.isClosed = true;
      this.#fail(new Error("the connection was closed", { cause }));
    });
  }

  /** Resolves once the client is connected. @throws Error if the connection is refused, or the TLS handshake fails. */
  static async connect(at: Address, options: ClientOptions = {}): Promise<RespClient> {
    const client = new RespClient(at, options);
    await once(client.socket, client.socket instanceof TLSSocket ? "secureConnect" : "connect");
    return client;
  }

  /** Whether commands can still be sent. */
  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  /** All replies and pushes in order of arrival. Requires the option `keepsHistory`. */
  get history(): Decoded[] {
    return present(this.#history, "the history of a client that keeps one");
  }

  /**
   * Sends a command and returns its reply. An error reply is returned as `{ error }`, and not thrown.
   * `onReply` is called synchronously, before the client handles any later reply or push.
   */
  call(command: Command, onReply?: (reply: Decoded) => void): Promise<Decoded> {
    const decodeFirst = (replies: Buffer[]) => decode(replies[0] as Buffer);
    const replies = this.#request([command], onReply && ((all) => onReply(decodeFirst(all))));
    return mayBeIgnored(replies.then(decodeFirst));
  }

  /** Like `call`, for commands that are sent in one write. */
  pipeline(...commands: readonly Command[]): Promise<Decoded[]> {
    return mayBeIgnored(this.#request(commands).then((replies) => replies.map(decode)));
  }

  /** Like `pipeline`, but returns the raw bytes of each reply. */
  exchange(commands: readonly Command[]): Promise<Buffer[]> {
    return mayBeIgnored(this.#request(commands));
  }

  /** Sends a command and returns its reply. @throws ReplyError if the reply is an error. */
  async ask(...words: Words): Promise<Decoded> {
    return (await this.askAll([words]))[0] as Decoded;
  }

  /** Sends a pipeline and returns its replies. @throws ReplyError with the first error reply, once all replies have arrived. */
  async askAll(commands: readonly Command[]): Promise<Decoded[]> {
    const replies = (await this.#request(commands)).map(decode);
    const failed = replies.find(isErrorReply);
    if (failed) throw new ReplyError(failed.error);
    return replies;
  }

  /** Waits until at least `count` pushes have arrived, then removes and returns all of them. */
  async takePushes(count: number): Promise<Decoded[]> {
    await this.until(() => this.pushes.length >= count);
    return this.pushes.splice(0);
  }

  send(bytes: string | Buffer): this {
    assert(this.#waiting.length === 0, "no call waits for a reply when bytes are sent");
    this.#isParsing = false;
    this.socket.write(bytes, "latin1");
    return this;
  }

  /** Waits for `expected`, and removes it from the start of `received`. @throws Error if other bytes arrive instead. */
  async expect(expected: string): Promise<void> {
    await this.until(() => this.received.length >= expected.length);
    if (!this.received.startsWith(expected)) throw new Error(`expected ${show(expected)}, got ${show(this.received)}`);
    this.received = this.received.slice(expected.length);
  }

  /** Waits until `received` ends with `end`, then clears `received` and returns its contents. */
  async takeThrough(end: string): Promise<string> {
    await this.until(() => this.received.endsWith(end));
    const { received } = this;
    this.received = "";
    return received;
  }

  closed(): Promise<void> {
    return this.until(() => this.isClosed);
  }

  /**
   * Waits until `isTrue` holds, checking whenever data arrives.
   * @throws Error if the connection closes first, or after `WAIT_MS`.
   */
  async until(isTrue: () => boolean): Promise<void> {
    if (isTrue()) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const watch = () => (isTrue() || this.isClosed) && resolve();
    this.#watchers.add(watch);
    watch();
    await Promise.race([promise, once(AbortSignal.timeout(WAIT_MS), "abort")]);
    this.#watchers.delete(watch);
    if (isTrue()) return;
    const state = `received ${show(this.received)} and ${this.pushes.length} pushes`;
    throw new Error(`waited in vain for ${isTrue}: ${state}`, { cause: this.#failure });
  }

  /** Closes the connection, and rejects all calls that are still waiting for a reply. */
  close(): void {
    this.#fail(new Error("the connection was closed"));
  }

  #request(given: readonly Command[], onDone?: Batch["onDone"]): Promise<Buffer[]> {
    if (this.#failure) return Promise.reject(this.#failure);
    if (given.length === 0) return Promise.resolve([]);
    const commands = given.map((command) => (typeof command === "string" ? command.split(" ") : command));
    const batch: Batch = { commands, replies: [], onDone, result: Promise.withResolvers() };
    this.#waiting.push(batch);
    this.#isParsing = true;
    this.socket.write(Buffer.concat(commands.map(encode)));
    if (this.received !== "") {
      const early = Buffer.from(this.received, "latin1");
      this.received = "";
      this.#receive(early);
    }
    const { timeoutMs } = this.#options;
    if (timeoutMs === undefined) return batch.result.promise;
    const giveUp = () =>
      this.#fail(new Error(`no reply in ${timeoutMs} ms to ${show(commands[batch.replies.length])}`));
    const timer = setTimeout(giveUp, timeoutMs);
    return batch.result.promise.finally(() => clearTimeout(timer));
  }

  #receive(chunk: Buffer): void {
    if (this.#isParsing) this.#parse(chunk);
    else this.received += chunk.toString("latin1");
    for (const watch of this.#watchers) watch();
  }

  /** Resolves calls only after the whole chunk is parsed, so that an unexpected extra reply fails the call before it. */
  #parse(chunk: Buffer): void {
    const asked = this.#waiting[0]?.commands;
    const done: Batch[] = [];
    try {
      for (const reply of this.#splitter.feed(chunk)) this.#route(reply, done);
      for (const { result, replies } of done) result.resolve(replies);
    } catch (cause) {
      this.#waiting.unshift(...done);
      this.#fail(new WrongReply(`${(cause as Error).message}${asked ? `, after ${show(asked)}` : ""}`, { cause }));
    }
  }

  #route(reply: Buffer, done: Batch[]): void {
    const batch = this.#waiting[0];
    const push = this.#asPush(reply, batch?.commands[batch.replies.length]);
    this.#history?.push(push ?? decode(reply));
    if (push !== undefined) {
      if (this.onPush) this.onPush(push);
      else this.pushes.push(push);
    } else if (batch === undefined) {
      throw new Error(`a reply without a command: ${show(reply.toString("latin1"))}`);
    } else if (batch.replies.push(reply) === batch.commands.length) {
      done.push(this.#waiting.shift() as Batch);
      batch.onDone?.(batch.replies);
    }
  }

  /** Decodes `reply` if it is a push. Returns undefined if it is the reply to `next`, the oldest unanswered command. */
  #asPush(reply: Buffer, next: Words | undefined): Decoded | undefined {
    const head = reply.toString("latin1", 0, 48);
    const time = MONITOR_TIME.exec(head)?.[0];
    if (time !== undefined) return reply.toString("latin1", time.length, reply.length - 2);
    const name = AGGREGATE_NAME.exec(head)?.[1] ?? "";
    if (CONFIRMATION.test(name) && String(next?.[0]).toLowerCase() === name) {
      this.#hasSubscribed = true;
      return undefined;
    }
    const isPush = head.startsWith(">") || (this.#hasSubscribed && (MESSAGE.test(name) || CONFIRMATION.test(name)));
    return isPush ? decode(reply) : undefined;
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    this.socket.destroy();
    for (const { result } of this.#waiting.splice(0)) result.reject(this.#failure);
    for (const watch of this.#watchers) watch();
  }
}

function openSocket(at: Address, { host = "127.0.0.1", tls, allowHalfOpen = false }: ClientOptions): Socket {
  const address = { ...(typeof at === "string" ? { path: at } : { host, port: at }), allowHalfOpen };
  return (tls ? connectTls({ ...address, ...tls }) : connect(address)).setNoDelay();
}

function decode(reply: Buffer): Decoded {
  return decodeReplies(reply)[0] as Decoded;
}

/** Keeps a rejection of `promise` from being reported as unhandled, because a test may end while a call is still blocked. */
function mayBeIgnored<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

function show(value: unknown): string {
  return JSON.stringify(typeof value === "string" ? value.slice(0, 4000) : value).slice(0, 4000);
}

/** Encodes a command as a RESP string. */
export function command(...words: readonly (string | number)[]): string {
  return encodeText(words);
}

export function encodeText(words: readonly (string | number)[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${String(word).length}\r\n${word}\r\n`).join("")}`;
}

export function encode(words: Words): Buffer {
  if (words.every((word) => typeof word !== "object")) return Buffer.from(encodeText(words), "latin1");
  const latin1 = (text: string) => Buffer.from(text, "latin1");
  const parts = words.map((word) => (typeof word === "object" ? word : latin1(String(word))));
  const framed = parts.flatMap((part) => [latin1(`$${part.length}\r\n`), part, latin1("\r\n")]);
  return Buffer.concat([latin1(`*${words.length}\r\n`), ...framed]);
}
