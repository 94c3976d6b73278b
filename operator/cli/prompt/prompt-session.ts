/**
 * The connection of `pika cli` to a table. The session logs in and follows redirects.
 * After a reconnect, it restores the login, table, database and protocol.
 * It never resends a command that may have run, and never continues a transaction on another connection.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { type HostAndPort, parseAnnounced } from "../../redis/address.ts";
import type { Command } from "../../redis/command-socket.ts";
import type { TableAccess } from "../cluster-finder.ts";
import { PromptLink } from "./prompt-link.ts";
import type { ShownReply } from "./reply-reader.ts";

const LOGIN_MS = 15_000;
const LOGIN_TRIES = 4;
const RETRY_MS = 250;
const MAX_REDIRECTIONS = 8;
const STREAMING = ["subscribe", "psubscribe", "ssubscribe", "monitor"];

export class PromptSession {
  table: string;
  database = 0;
  /** Whether the session is between MULTI and EXEC. */
  isQueueing = false;
  readonly #access: TableAccess;
  readonly #clock: Clock;
  #isWatching = false;
  #isResp3 = false;
  #login: Command | undefined;
  #loginTable: string;
  #link: PromptLink | undefined;

  constructor(access: TableAccess, clock: Clock) {
    const { user, password } = access.address;
    this.#access = access;
    this.#clock = clock;
    this.table = access.table;
    this.#login = user === "" ? undefined : ["AUTH", user, password];
    this.#loginTable = tableOfLogin(user);
  }

  /**
   * Replaces the current connection with a new one to `node`, and logs in.
   * @throws OperatingError `NotLoggedIn` if the login is refused, or `Interrupted` if all connection attempts fail.
   */
  async connect(signal: AbortSignal, node: HostAndPort = this.#access.address): Promise<PromptLink> {
    this.close();
    for (let tries = 1; ; tries++) {
      const link = new PromptLink(this.#access.address, node);
      try {
        await this.#logIn(link, signal);
        this.#link = link;
        return link;
      } catch (error) {
        link.close();
        if (codeOf(error) !== "Interrupted") throw error;
        if (tries === LOGIN_TRIES)
          throw new OperatingError(
            "Interrupted",
            `cannot connect to ${this.#access.address.label}: ${messageOf(error)}`,
          );
        await delay(this.#clock, RETRY_MS, signal);
      }
    }
  }

  /**
   * Sends a command, and yields any push messages followed by the command's reply.
   * After SUBSCRIBE or MONITOR, it keeps yielding messages until the signal aborts.
   */
  async *run(words: readonly Buffer[], signal: AbortSignal): AsyncGenerator<ShownReply> {
    const name = String(words[0]).toLowerCase();
    let link = await this.#currentLink(signal);
    try {
      link.send(words);
      for (let hops = 0; ;) {
        const reply = await link.next(signal);
        const [, kind, announced] = (reply.kind === "error" && /^(MOVED|ASK) \d+ (\S*:\d+)$/.exec(reply.text)) || [];
        if (announced !== undefined && !this.#hasTransaction && hops++ < MAX_REDIRECTIONS) {
          link = await this.connect(signal, parseAnnounced(announced, this.#access.address));
          if (kind === "ASK") await ask(link, ["ASKING"], signal);
          link.send(words);
          continue;
        }
        const isStreaming = STREAMING.includes(name) && !this.isQueueing && reply.kind !== "error";
        const isAside = reply.kind === "push" && !name.endsWith("unsubscribe");
        if (!isStreaming && !isAside) this.#note(name, words, reply);
        yield reply;
        if (!isStreaming && !isAside) break;
      }
      // UNSUBSCRIBE with several channels gets one reply per channel, but only the first was read.
      // Close the connection, so that the others are not mistaken for replies to later commands.
      if (name.endsWith("unsubscribe") && words.length > 2 && !this.#hasTransaction) this.close();
    } catch (error) {
      const lost = this.#hasTransaction ? "; the transaction has ended" : "";
      this.close();
      if (codeOf(error) !== "Interrupted") throw error;
      const doubt = STREAMING.includes(name) ? "" : "; the command may or may not have run";
      throw new OperatingError("Interrupted", `the connection was lost (${messageOf(error)})${doubt}${lost}`);
    }
  }

  close(): void {
    this.#link?.close();
    this.#link = undefined;
    this.isQueueing = false;
    this.#isWatching = false;
  }

  get #hasTransaction(): boolean {
    return this.isQueueing || this.#isWatching;
  }

  async #currentLink(signal: AbortSignal): Promise<PromptLink> {
    if (this.#link && !this.#link.isClosed) return this.#link;
    if (!this.#hasTransaction) return await this.connect(signal);
    this.close();
    throw new OperatingError(
      "Interrupted",
      "the connection was lost, and its transaction has ended; the command was not sent",
    );
  }

  async #logIn(link: PromptLink, outer: AbortSignal): Promise<void> {
    const late = new AbortController();
    const reason = new OperatingError("Interrupted", `no answer within ${LOGIN_MS / 1000} s`);
    const timer = this.#clock.after(LOGIN_MS, () => late.abort(reason));
    const signal = AbortSignal.any([outer, late.signal]);
    const steps: (Command | false)[] = [
      this.#login ?? ["PING"],
      this.#isResp3 && ["HELLO", "3"],
      this.table !== this.#loginTable && ["SELECT", this.table],
      this.database !== 0 && ["SELECT", String(this.database)],
    ];
    try {
      for (const step of steps.filter((one) => one !== false)) {
        const reply = await ask(link, step, signal);
        if (reply.kind !== "error") continue;
        throw new OperatingError("NotLoggedIn", `${this.#access.address.label} refuses ${step[0]}: ${reply.text}`);
      }
    } finally {
      timer.cancel();
    }
  }

  /** Tracks the session state that a command changes, so that a reconnect can restore it. */
  #note(name: string, words: readonly Buffer[], reply: ShownReply): void {
    if (name === "exec" || name === "discard") {
      this.#isWatching &&= !this.isQueueing;
      this.isQueueing = false;
    }
    if (reply.kind === "error" || (this.isQueueing && name !== "reset")) return;
    const [first = "", ...rest] = words.slice(1, 8).map((word) => word.toString("utf8", 0, 256));
    if (name === "multi") this.isQueueing = true;
    else if (name === "watch" || name === "unwatch") this.#isWatching = name === "watch";
    else if (name === "select") this.#select(first);
    else if (name === "auth") this.#noteLogin(words.slice(1));
    else if (name === "hello" && first !== "") {
      this.#isResp3 = first === "3";
      const at = rest.findIndex((word) => word.toLowerCase() === "auth");
      if (at >= 0) this.#noteLogin(words.slice(at + 3, at + 5));
    } else if (name === "reset") {
      // RESET switches the connection to the table `default`.
      // Close it, so that the next command logs in to the session's table again.
      this.database = 0;
      this.#isResp3 = false;
      this.close();
    }
  }

  #select(target: string): void {
    const isNumber = /^\d+$/.test(target);
    if (!isNumber) this.table = target;
    else if (target === "0" && this.database === 0) this.table = this.#loginTable;
    this.database = isNumber ? Number(target) : 0;
  }

  #noteLogin(credentials: readonly Buffer[]): void {
    this.#login = ["AUTH", ...credentials];
    this.#loginTable = tableOfLogin(credentials.length > 1 ? String(credentials[0]) : "");
    this.table = this.#loginTable;
  }
}

function ask(link: PromptLink, words: Command, signal: AbortSignal): Promise<ShownReply> {
  link.send(words);
  return link.next(signal);
}

/** Returns the table that a login selects. A login is `admin`, a table's name, or `<table>_<user>`. */
function tableOfLogin(login: string): string {
  return login === "" || login === "admin" ? "default" : (login.split("_")[0] ?? "");
}
