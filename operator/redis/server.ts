/**
 * One end of an import: a single server or a cluster. It logs in, follows MOVED and ASK, and connects again at the next
 * command after a failure, to another node if the given one is gone. It repeats no command that may have been executed.
 *
 * Commands reject with an OperatingError. Its code is `Interrupted` where a later try may succeed, `Refused` for any other
 * error reply, and `TooLarge` for a reply beyond its limit. Every other code ends the import.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { redisSlotOf } from "../../node/meta/slot.ts";
import { type Address, type HostAndPort, parseAnnounced } from "./address.ts";
import { type Command, Connection } from "./connection.ts";
import { ErrorReply, type Reply } from "./reply-parser.ts";

export interface ClusterNode extends HostAndPort {
  /** What CLUSTER MYID must answer there. An announced address may lead to a stranger, as behind a forwarded port. */
  readonly id?: string;
}

/** Of a reply that holds no value. */
const SMALL_REPLY_BYTES = 64 * 1024;
const NODES_BYTES = 4 * 1024 * 1024;
const MAX_REDIRECTIONS = 8;
const PASSING =
  /^(CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|BUSY|NOREPLICAS|READONLY|MISCONF|OOM|ERR outcome unknown|ERR max number of clients)\b/;
const FINAL = /^(NOAUTH|WRONGPASS|DENIED|ERR table '.*' does not exist)/;

export class Server {
  readonly address: Address;
  /** Grows with every failure after which the server may be another, or may have lost writes. */
  interruptionCount = 0;
  /** The nodes of a cluster, which are tried in turn when the given one fails. */
  otherNodes: readonly ClusterNode[] = [];
  readonly #clock: Clock;
  readonly #links = new Map<string, { readonly connection: Connection; readonly ready: Promise<void> }>();
  readonly #slotOwners = new Map<number, HostAndPort>();
  #entryIndex = 0;
  #closedBy: unknown;

  constructor(address: Address, clock: Clock) {
    this.address = address;
    this.#clock = clock;
  }

  /** The node that is asked first. */
  get entry(): ClusterNode {
    return this.otherNodes[this.#entryIndex - 1] ?? this.address;
  }

  /** Sends a command to the node that has its key, which is its first Buffer. */
  call(command: Command, maxBytes = SMALL_REPLY_BYTES): Promise<Reply> {
    const key = this.#slotOwners.size > 0 ? command.find((part) => Buffer.isBuffer(part)) : undefined;
    const owner = key && this.#slotOwners.get(redisSlotOf(key, 0, key.length));
    return this.callAt(owner ?? this.entry, command, maxBytes);
  }

  async callAt(first: ClusterNode, command: Command, maxBytes = SMALL_REPLY_BYTES): Promise<Reply> {
    let node = first;
    let isAsked = false;
    for (let hop = 0; ; hop++) {
      let reply: Reply | undefined;
      try {
        const { connection, ready } = this.#link(node);
        await ready;
        if (isAsked) connection.send(["ASKING"], SMALL_REPLY_BYTES).catch(() => {});
        reply = await connection.send(command, maxBytes);
      } catch (error) {
        this.#leave(node);
        throw error;
      }
      if (reply === undefined) throw new OperatingError("TooLarge", `the reply to ${command[0]} is too large`);
      if (!(reply instanceof ErrorReply)) return reply;
      const [, kind, slot, announced] = /^(MOVED|ASK) (\d+) (\S*:\d+)$/.exec(reply.text) ?? [];
      if (announced === undefined || hop === MAX_REDIRECTIONS)
        throw this.#refusal(node, reply.text, kind !== undefined);
      node = parseAnnounced(announced, node);
      isAsked = kind === "ASK";
      if (!isAsked) this.#slotOwners.set(Number(slot), node);
    }
  }

  /** Rejects all commands with `reason`, those to come too. */
  close(reason: unknown): void {
    this.#closedBy ??= reason;
    for (const { connection } of this.#links.values()) connection.close(reason);
  }

  #link(node: ClusterNode) {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    const name = `${node.host}:${node.port}`;
    let link = this.#links.get(name);
    if (link === undefined || link.connection.failure !== undefined) {
      // A connection that broke while it was idle has failed no command, and the server may still be another now.
      if (link !== undefined) this.interruptionCount++;
      const connection = new Connection(this.address, node, this.#clock);
      const ready = this.#logIn(connection, node).catch((error: unknown) => {
        connection.close(error);
        throw error;
      });
      link = { connection, ready };
      this.#links.set(name, link);
    }
    return link;
  }

  async #logIn(connection: Connection, node: ClusterNode): Promise<void> {
    const { side, user, password, database = 0 } = this.address;
    const demand = async (command: Command, what: string) => {
      const reply = await connection.send(command, SMALL_REPLY_BYTES);
      if (!(reply instanceof ErrorReply)) return;
      // A server without AUTH repeats the arguments in its error, shortened.
      const told = reply.text.replace(/, with args beginning with.*/, "");
      const text = password === "" ? told : told.replaceAll(password, "…");
      throw new OperatingError(
        PASSING.test(text) ? "Interrupted" : "NotLoggedIn",
        `the ${side} refuses ${what}: ${text}`,
      );
    };
    if (user !== "") await demand(["AUTH", user, password], `the user '${user}'`);
    else if (password !== "") await demand(["AUTH", password], "the password");
    if (database !== 0) await demand(["SELECT", database], `database ${database}`);
    if (node.id !== undefined && (await readNodeId(connection)) !== node.id) {
      throw new OperatingError(
        "Interrupted",
        `${node.host}:${node.port} is not the node that the ${side} announces there`,
      );
    }
  }

  #leave(node: HostAndPort): void {
    this.interruptionCount++;
    this.#slotOwners.clear();
    if (node === this.entry) this.#entryIndex = (this.#entryIndex + 1) % (this.otherNodes.length + 1);
  }

  #refusal(node: HostAndPort, text: string, isCircling: boolean): OperatingError {
    const code = isCircling || PASSING.test(text) ? "Interrupted" : FINAL.test(text) ? "NotLoggedIn" : "Refused";
    const error = new OperatingError(code, `the ${this.address.side} answers: ${text}`, { data: { reply: text } });
    if (code === "Interrupted" && !text.startsWith("OOM")) this.interruptionCount++;
    // The name may lead to the new master by now.
    if (text.startsWith("READONLY")) this.#links.get(`${node.host}:${node.port}`)?.connection.close(error);
    return error;
  }
}

/** Whether this is the error of a server without cluster support. A Standalone table then answers PKCLUSTER. */
export function isClusterDisabled(errorText: string): boolean {
  return errorText.includes("cluster support disabled");
}

/** The id by which the cluster's node list names the node at this connection. */
export async function readNodeId(connection: Connection): Promise<string | undefined> {
  let id = await connection.send(["CLUSTER", "MYID"], SMALL_REPLY_BYTES);
  if (id instanceof ErrorReply && isClusterDisabled(id.text)) {
    id = await connection.send(["PKCLUSTER", "MYID"], SMALL_REPLY_BYTES);
  }
  if (!(id instanceof ErrorReply)) return String(id);
  // Kvrocks has no CLUSTER MYID.
  return /^(\S+) \S+ myself/m.exec(String(await connection.send(["CLUSTER", "NODES"], NODES_BYTES)))?.[1];
}

/** The error reply that a command was rejected for; empty for any other failure. */
export function errorReplyOf(error: unknown): string {
  return error instanceof OperatingError ? String(error.data.reply ?? "") : "";
}

/** The reply, or undefined where the server refuses the command. */
export function unlessRefused<Result = Reply>(reply: Promise<Result>): Promise<Result | undefined> {
  return reply.catch((error: unknown) => (codeOf(error) === "Refused" ? undefined : Promise.reject(error)));
}

/** @throws OperatingError `Refused` where the reply is no array. */
export function itemsOf(reply: Reply | undefined): readonly Reply[] {
  if (Array.isArray(reply)) return reply;
  throw new OperatingError("Refused", "unexpected reply: not an array");
}

/** @throws OperatingError `Refused` where the reply is no array of strings. */
export function stringsOf(reply: Reply | undefined): readonly Buffer[] {
  const items = itemsOf(reply);
  if (items.every((item) => Buffer.isBuffer(item))) return items;
  throw new OperatingError("Refused", "unexpected reply: not an array of strings");
}

/** A reply that alternates names and values, as a map. */
export function fieldsOf(reply: Reply): ReadonlyMap<string, Reply | undefined> {
  const items = itemsOf(reply);
  return new Map(items.flatMap((name, index) => (index % 2 === 0 ? [[String(name), items[index + 1]] as const] : [])));
}
