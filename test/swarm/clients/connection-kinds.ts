/**
 * The options that a client's connection can have, such as RESP3, TLS or tracking. A client can have any subset of them. WATCH
 * and blocking commands are covered by workloads instead.
 */

import { RespClient, type Words } from "../../support/clients/resp-client.ts";
import { CLIENT_IDENTITY } from "../cluster/client-identity.ts";
import { type ClusterSettings, LOCAL_USER, type TableSettings, USER } from "../plan/setup.ts";

export interface ConnectionKind {
  /** Returns the commands to send after logging in. */
  commands(table: TableSettings): readonly Words[];
  /** Whether the manual allows stale reads on such a connection. */
  readonly mayReadStale?: true;
  /** Whether the client caches the result of a read, and reads again only after an invalidation message. */
  readonly caches?: true;
}

export const CONNECTION_KINDS = {
  resp3: { commands: () => [["HELLO", 3]] },
  readonly: { commands: ({ isStandalone }) => (isStandalone ? [] : [["READONLY"]]), mayReadStale: true },
  tracking: {
    commands: () => [
      ["HELLO", 3],
      ["CLIENT", "TRACKING", "on"],
    ],
    caches: true,
  },
  /** Uses TLS if `tls.mode` is Preferred. If it is Required, all connections use TLS regardless of this kind. */
  tls: { commands: () => [] },
  // The remaining kinds only change how the client logs in. See `listLogins`.
  user: { commands: () => [] },
  "local-reads": { commands: () => [], mayReadStale: true },
  "combined-password": { commands: () => [] },
} as const satisfies Record<string, ConnectionKind>;

export type ConnectionKindName = keyof typeof CONNECTION_KINDS;

export interface Login {
  readonly table: TableSettings;
  readonly database: number;
  readonly kinds: readonly ConnectionKindName[];
}

/** @throws Error if the node is down. */
export function connect(
  port: number,
  { tlsMode }: Pick<ClusterSettings, "tlsMode">,
  kinds: Login["kinds"] = [],
): Promise<RespClient> {
  const hasTls = tlsMode === "Required" || (tlsMode === "Preferred" && kinds.includes("tls"));
  return RespClient.connect(port, hasTls ? { tls: CLIENT_IDENTITY } : {});
}

/** Returns the URL with which `pika` commands such as `import` and `compare` reach the table on the given port. */
export function urlOf({ name, password = "any", tlsMode }: TableSettings, port: number): string {
  return `${tlsMode === "Required" ? "rediss" : "redis"}://${name}:${password}@127.0.0.1:${port}`;
}

/**
 * Returns the login commands of a connection. It first logs in as the table, and then as each user that its kinds ask for and
 * that the table has. The last login is the one that stays in effect.
 */
export function listLogins({ table, kinds }: Pick<Login, "table" | "kinds">): Words[] {
  const { name, password = "any", userPassword, localUserPassword } = table;
  const logins: [login: string, password: string][] = [[name, password]];
  if (kinds.includes("user") && userPassword) logins.push([`${name}_${USER}`, userPassword]);
  if (kinds.includes("local-reads") && localUserPassword) logins.push([`${name}_${LOCAL_USER}`, localUserPassword]);
  if (!kinds.includes("combined-password")) return logins.map((login) => ["AUTH", ...login]);
  const command = kinds.includes("resp3") ? ["HELLO", 3, "AUTH", "default"] : ["AUTH"];
  return logins.map((login) => [...command, `pika~${login.join("~")}`]);
}

/** @throws Error if the node is down or refuses the login. */
export async function logIn(port: number, { table, database, kinds }: Login): Promise<RespClient> {
  const connection = await connect(port, table, kinds);
  try {
    await connection.askAll([
      ...listLogins({ table, kinds }),
      ...kinds.flatMap((kind): readonly Words[] => CONNECTION_KINDS[kind].commands(table)),
      ...(database === 0 ? [] : [["SELECT", database]]),
    ]);
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}
