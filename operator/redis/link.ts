/** Opens a connection to one node and logs in. Also classifies the node's error replies as temporary or permanent. */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { Address, HostAndPort } from "./address.ts";
import type { Command } from "./command-socket.ts";
import { Connection } from "./connection.ts";
import { ErrorReply } from "./reply-parser.ts";

export interface ClusterNode extends HostAndPort {
  /**
   * The node's id, which is checked with CLUSTER MYID after the login.
   * The check is needed because an announced address can lead to a different server, for example behind a port forward.
   */
  readonly id?: string;
}

export interface Link {
  readonly connection: Connection;
  /** Resolves after the login. If the login fails, the connection is closed. */
  readonly ready: Promise<void>;
}

/** The size limit for replies that contain no stored values. */
export const SMALL_REPLY_BYTES = 64 * 1024;
const NODES_BYTES = 4 * 1024 * 1024;
const TEMPORARY =
  /^(MOVED|ASK|CLUSTERDOWN|TRYAGAIN|LOADING|MASTERDOWN|BUSY|NOREPLICAS|READONLY|MISCONF|OOM|ERR outcome unknown|ERR max number of clients)\b/;
const BAD_PASSWORD = /^(NOAUTH|WRONGPASS)/;
const NOT_LOGGED_IN = /^(NOAUTH|WRONGPASS|DENIED|ERR table '.*' does not exist)/;

export function openLink(address: Address, node: ClusterNode, clock: Clock): Link {
  const connection = new Connection(address, node, clock);
  const ready = logIn(connection, address, node).catch((error: unknown) => {
    connection.close(error);
    throw error;
  });
  return { connection, ready };
}

/** Creates an `Interrupted` error, which tells the caller that a retry may succeed. */
export function interrupted(message: string): OperatingError {
  return new OperatingError("Interrupted", message);
}

/**
 * Converts an error reply to an OperatingError.
 * Its code is `Interrupted` if a retry may succeed, `NotLoggedIn` for bad credentials, and otherwise `Refused`.
 */
export function toError(address: Address, { text }: ErrorReply): OperatingError {
  const { side } = address;
  const code = isTemporary(address, text) ? "Interrupted" : NOT_LOGGED_IN.test(text) ? "NotLoggedIn" : "Refused";
  return new OperatingError(code, `the ${side} answers: ${text}`, { data: { reply: text } });
}

/**
 * Whether a retry may succeed after this error reply. A rejected password counts as temporary if it comes from a password file
 * that has worked before. The file may hold an expired token that is about to be replaced.
 */
function isTemporary({ passwordFile }: Address, errorText: string): boolean {
  return TEMPORARY.test(errorText) || (passwordFile?.hasWorked === true && BAD_PASSWORD.test(errorText));
}

/** Whether the error says that cluster support is disabled. A Standalone table answers CLUSTER this way, but accepts PKCLUSTER. */
export function isClusterDisabled(errorText: string): boolean {
  return errorText.includes("cluster support disabled");
}

async function logIn(connection: Connection, address: Address, node: ClusterNode): Promise<void> {
  const { side, user, passwordFile, database = 0 } = address;
  const password = passwordFile?.read() ?? address.password;
  const demand = async (command: Command, what: string) => {
    const reply = await connection.send(command, SMALL_REPLY_BYTES);
    if (!(reply instanceof ErrorReply)) return;
    // Remove the arguments that a server echoes if it does not know AUTH.
    // They may contain a truncated password, which the masking below would miss.
    const message = reply.text.replace(/, with args beginning with.*/, "");
    const text = password === "" ? message : message.replaceAll(password, "…");
    // A refused login is normally a permanent error. It is retryable if the refusal is temporary, or if the address came from the
    // cluster's node list (`node.id` is set).
    // Such an address may belong to an unrelated server, whose refusal says nothing about our credentials.
    const code = isTemporary(address, text) || node.id !== undefined ? "Interrupted" : "NotLoggedIn";
    throw new OperatingError(code, `the ${side} refuses ${what}: ${text}`);
  };
  if (user !== "") await demand(["AUTH", user, password], `the user '${user}'`);
  else if (password !== "") await demand(["AUTH", password], "the password");
  if (passwordFile !== undefined) passwordFile.hasWorked = true;
  if (address.table !== undefined) await demand(["SELECT", address.table], `table ${address.table}`);
  if (database !== 0) await demand(["SELECT", database], `database ${database}`);
  if (node.id !== undefined && (await readNodeId(connection)) !== node.id) {
    throw interrupted(`${node.host}:${node.port} is not the node that the ${side} announces there`);
  }
}

async function readNodeId(connection: Connection): Promise<string | undefined> {
  let id = await connection.send(["CLUSTER", "MYID"], SMALL_REPLY_BYTES);
  if (id instanceof ErrorReply && isClusterDisabled(id.text)) {
    id = await connection.send(["PKCLUSTER", "MYID"], SMALL_REPLY_BYTES);
  }
  if (!(id instanceof ErrorReply)) return String(id);
  // Kvrocks has no CLUSTER MYID, so take the id from the `myself` line of CLUSTER NODES.
  return /^(\S+) \S+ myself/m.exec(String(await connection.send(["CLUSTER", "NODES"], NODES_BYTES)))?.[1];
}
