/**
 * A Redis client for a single server or a cluster. It logs in, and follows MOVED and ASK.
 * After a connection failure, the next command reconnects. If the node in the URL is down, the client tries another node.
 * It never repeats a command that may have been executed.
 *
 * A failed command rejects with an OperatingError, whose code is:
 * - `Interrupted` if a retry may succeed,
 * - `Refused` for any other error reply,
 * - `TooLarge` if the reply exceeds its size limit,
 * - any other code for a permanent failure.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { redisSlotOf } from "../../node/meta/slot.ts";
import { type Address, type HostAndPort, parseAnnounced } from "./address.ts";
import type { Command } from "./command-socket.ts";
import {
  type ClusterNode,
  interrupted,
  isClusterDisabled,
  type Link,
  openLink,
  SMALL_REPLY_BYTES,
  toError,
} from "./link.ts";
import { ErrorReply, type Reply } from "./reply-parser.ts";

interface Pipeline {
  readonly commands: readonly Command[];
  readonly maxBytesOf: (index: number) => number;
  readonly results: (Reply | OperatingError)[];
}

/** The commands of a pipeline that go to one node. */
interface Group {
  readonly node: ClusterNode;
  readonly indexes: number[];
}

const MAX_REDIRECTIONS = 8;
const REDIRECTION = /^(MOVED|ASK) (\d+) (\S*:\d+)$/;

export class Server {
  readonly address: Address;
  readonly clock: Clock;
  /**
   * The number of interruptions so far, such as broken connections. Callers compare it before and after their work.
   * If it has changed, the server may have been replaced, or may have lost writes.
   */
  interruptionCount = 0;
  /** The cluster's nodes. They are tried in turn if the node in the URL fails. */
  otherNodes: readonly ClusterNode[] = [];
  /** Selects the entry node: 0 is `address`, and n is `otherNodes[n - 1]`. */
  protected entryIndex = 0;
  readonly #links = new Map<string, Link>();
  readonly #slotOwners = new Map<number, HostAndPort>();
  #closedBy: unknown;

  constructor(address: Address, clock: Clock) {
    this.address = address;
    this.clock = clock;
  }

  /** The entry node, which gets every command whose slot owner is not known. Initially it is the node in the URL. */
  get entry(): ClusterNode {
    return this.otherNodes[this.entryIndex - 1] ?? this.address;
  }

  /**
   * Makes this client connect to the node that `other` currently uses. `other` must be a client of the same cluster.
   * A new client would otherwise start with the node in the URL, which `other` may already have found to be down.
   */
  enterAs(other: Server): void {
    this.otherNodes = other.otherNodes;
    this.entryIndex = other.entryIndex;
  }

  /** Sends a command to the node that has its key. The key is taken to be the first Buffer argument. */
  call(command: Command, maxBytes = SMALL_REPLY_BYTES): Promise<Reply> {
    const key = this.#slotOwners.size > 0 ? command.find((part) => Buffer.isBuffer(part)) : undefined;
    return this.callAt(key ? this.nodeOf(key) : this.entry, command, maxBytes);
  }

  /** Returns the node that the last MOVED named for the key's slot. Defaults to the entry node. */
  nodeOf(key: Buffer): ClusterNode {
    return (this.#slotOwners.size > 0 && this.#slotOwners.get(redisSlotOf(key, 0, key.length))) || this.entry;
  }

  async callAt(first: ClusterNode, command: Command, maxBytes = SMALL_REPLY_BYTES): Promise<Reply> {
    let node = first;
    let isAsked = false;
    for (let hop = 0; ; hop++) {
      let reply: Reply | undefined;
      const { observer } = this.address;
      if (observer !== undefined) await observer.gate;
      observer?.noteAdmitted([command]);
      try {
        const { connection, ready } = this.#link(node);
        await ready;
        if (isAsked) connection.send(["ASKING"], SMALL_REPLY_BYTES).catch(() => {});
        const confirm = this.address.guard?.watch([command], connection);
        reply = await connection.send(command, maxBytes);
        if (confirm !== undefined && !(reply instanceof ErrorReply)) await confirm();
      } catch (error) {
        this.leave(node);
        throw error;
      } finally {
        observer?.noteEnded([command], [reply]);
      }
      if (reply === undefined) throw tooLarge(command);
      if (!(reply instanceof ErrorReply)) return reply;
      const [, kind, slot, announced] = REDIRECTION.exec(reply.text) ?? [];
      if (announced === undefined || hop === MAX_REDIRECTIONS) throw this.#refusal(node, reply);
      node = parseAnnounced(announced, node);
      isAsked = kind === "ASK";
      if (!isAsked) this.#slotOwners.set(Number(slot), node);
    }
  }

  /**
   * Sends the commands in a pipeline, which is much cheaper than one `call` for each.
   * Each result is a reply, or the OperatingError that `call` would reject with.
   * Commands for the same key run in order, unless the key's slot is being migrated.
   */
  async callEach(
    commands: readonly Command[],
    maxBytesOf: (index: number) => number = () => SMALL_REPLY_BYTES,
  ): Promise<(Reply | OperatingError)[]> {
    const results = new Array<Reply | OperatingError>(commands.length);
    const pipeline = { commands, maxBytesOf, results };
    const sent = this.#groupByNode(commands).map((group) => this.#callGroup(group, pipeline));
    // Wait for all commands before throwing, so that none is still in flight when the caller retries.
    for (const end of await Promise.allSettled(sent)) if (end.status === "rejected") throw end.reason;
    return results;
  }

  /** Rejects all commands with `reason`, including later ones. */
  close(reason: unknown): void {
    this.#closedBy ??= reason;
    for (const { connection } of this.#links.values()) connection.close(reason);
  }

  /**
   * Waits for the commands in flight, and rejects new commands with `reason`.
   * Resolves with true if all commands in flight got a reply. Calling `close` ends the wait early.
   */
  async drain(reason: unknown): Promise<boolean> {
    this.#closedBy ??= reason;
    const ends = await Promise.all([...this.#links.values()].map(({ connection }) => connection.drain(reason)));
    return !ends.includes(false);
  }

  /** Opens a connection that the caller owns and must close. */
  connect(node: ClusterNode): Link {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    return openLink(this.address, node, this.clock);
  }

  /**
   * Called when the connection to `node` has failed. Clears the slot map that was learned from MOVED replies.
   * If `node` was the default node for commands (`entry`), the next known node takes that role.
   */
  protected leave(node: HostAndPort): void {
    this.interruptionCount++;
    this.#slotOwners.clear();
    if (node === this.entry) this.entryIndex = (this.entryIndex + 1) % (this.otherNodes.length + 1);
  }

  #groupByNode(commands: readonly Command[]): Group[] {
    if (commands.length === 0) return [];
    if (this.#slotOwners.size === 0) return [{ node: this.entry, indexes: commands.map((_, index) => index) }];
    const groups: Group[] = [];
    for (const [index, command] of commands.entries()) {
      const key = command.find((part) => Buffer.isBuffer(part));
      const node = key ? this.nodeOf(key) : this.entry;
      const group = groups.find((one) => one.node.port === node.port && one.node.host === node.host);
      if (group === undefined) groups.push({ node, indexes: [index] });
      else group.indexes.push(index);
    }
    return groups;
  }

  async #callGroup({ node, indexes }: Group, { commands, maxBytesOf, results }: Pipeline): Promise<void> {
    const sent = indexes.map((index) => commands[index] as Command);
    let replies: readonly (Reply | undefined)[] = [];
    const { observer } = this.address;
    if (observer !== undefined) await observer.gate;
    observer?.noteAdmitted(sent);
    try {
      const { connection, ready } = this.#link(node);
      await ready;
      const confirm = this.address.guard?.watch(sent, connection);
      const received = await connection.sendAll(sent, (at) => maxBytesOf(indexes[at] as number));
      if (confirm !== undefined && received.some((reply) => !(reply instanceof ErrorReply))) await confirm();
      replies = received;
      if (replies.length < sent.length) throw connection.failure;
    } catch (error) {
      this.leave(node);
      for (const index of indexes.slice(replies.length)) results[index] = toResult(error);
    } finally {
      observer?.noteEnded(sent, replies);
    }
    const redirected: Promise<void>[] = [];
    const repeat = async (index: number) => {
      results[index] = await this.callAt(node, commands[index] as Command, maxBytesOf(index)).catch(toResult);
    };
    for (let at = 0; at < replies.length; at++) {
      const reply = replies[at];
      const index = indexes[at] as number;
      if (reply === undefined) results[index] = tooLarge(sent[at] as Command);
      else if (!(reply instanceof ErrorReply)) results[index] = reply;
      else if (REDIRECTION.test(reply.text)) redirected.push(repeat(index));
      else results[index] = this.#refusal(node, reply);
    }
    if (redirected.length > 0) await Promise.all(redirected);
  }

  #link(node: ClusterNode): Link {
    const name = `${node.host}:${node.port}`;
    const known = this.#links.get(name);
    if (known !== undefined && known.connection.failure === undefined) return known;
    const link = this.connect(node);
    // Count every reconnect as an interruption. Even if the old connection broke while idle, the server may have been replaced.
    if (known !== undefined) this.interruptionCount++;
    this.#links.set(name, link);
    return link;
  }

  #refusal(node: HostAndPort, reply: ErrorReply): OperatingError {
    const error = toError(this.address, reply);
    if (error.code === "Interrupted" && !reply.text.startsWith("OOM")) this.interruptionCount++;
    const connection = this.#links.get(`${node.host}:${node.port}`)?.connection;
    // Close the connection, so that the retry reconnects. After READONLY, the host name may now resolve to the new master.
    // After NOAUTH, the password file may have a new token.
    if (/^(READONLY|NOAUTH)/.test(reply.text) && error.code === "Interrupted") connection?.close(error);
    // A server closes the connection after a protocol error. The next command would fail on it, which would look like an outage.
    else if (isProtocolError(error)) connection?.close(interrupted(error.message));
    return error;
  }
}

function tooLarge(command: Command): OperatingError {
  return new OperatingError("TooLarge", `the reply to ${command[0]} is too large`);
}

function toResult(error: unknown): OperatingError {
  if (error instanceof OperatingError) return error;
  throw error;
}

/** Returns the text of the server's error reply that caused `error`, or "" if the error has another cause. */
export function errorReplyOf(error: unknown): string {
  return error instanceof OperatingError ? String(error.data.reply ?? "") : "";
}

/** Whether the server could not parse a command, usually because an argument is above its size limit. */
export function isProtocolError(error: unknown): boolean {
  return errorReplyOf(error).startsWith("ERR Protocol error");
}

/** Resolves with the reply, or with undefined if the server refuses the command. Other errors are passed on. */
export function unlessRefused<Result = Reply>(reply: Promise<Result>): Promise<Result | undefined> {
  return reply.catch((error: unknown) => (codeOf(error) === "Refused" ? undefined : Promise.reject(error)));
}

/**
 * Calls `ask` with the command name CLUSTER. If the server answers that cluster support is disabled, as a Standalone table does,
 * calls it again with PKCLUSTER.
 * The fallback is always needed, because a table can be switched to Standalone at any time.
 */
export function askCluster(ask: (command: string) => Promise<Reply>, first = "CLUSTER"): Promise<Reply> {
  return ask(first).catch((error: unknown) =>
    isClusterDisabled(errorReplyOf(error)) ? ask("PKCLUSTER") : Promise.reject(error),
  );
}

/** Returns the reply as an array. @throws OperatingError `Refused` if it is anything else. */
export function itemsOf(reply: Reply | undefined): readonly Reply[] {
  if (Array.isArray(reply)) return reply;
  throw new OperatingError("Refused", "unexpected reply: not an array");
}

/** Returns the reply as an array of strings. @throws OperatingError `Refused` if it is anything else. */
export function stringsOf(reply: Reply | undefined): readonly Buffer[] {
  const items = itemsOf(reply);
  if (items.every((item) => Buffer.isBuffer(item))) return items;
  throw new OperatingError("Refused", "unexpected reply: not an array of strings");
}

/** Converts a reply of the form [name, value, name, value, …] to a map. */
export function fieldsOf(reply: Reply): ReadonlyMap<string, Reply | undefined> {
  const items = itemsOf(reply);
  const fields = new Map<string, Reply | undefined>();
  for (let index = 0; index < items.length; index += 2) fields.set(String(items[index]), items[index + 1]);
  return fields;
}
