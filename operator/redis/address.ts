/**
 * The address of an import's source or target, parsed from a URL `redis[s]://[user[:password]@]host[:port][/database]`.
 * Error messages never quote the URL, because it may contain a password.
 */

import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { PasswordFile } from "./password-file.ts";
import type { Reply } from "./reply-parser.ts";

export type Side = "source" | "target";

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/** Sees the commands of every `Server` with this address, and can hold them back. */
export interface CommandObserver {
  /** Commands wait for this promise before they are admitted. It never rejects. */
  readonly gate: Promise<unknown>;
  noteAdmitted(commands: readonly (readonly unknown[])[]): void;
  /** Follows each call of `noteAdmitted`. `replies` lacks the replies that did not arrive. */
  noteEnded(commands: readonly (readonly unknown[])[], replies: readonly (Reply | undefined)[]): void;
}

/** Can hold back or reject the replies of every `Server` with this address. */
export interface ReplyGuard {
  /** Called before the commands are sent. Their replies count only once the returned function has resolved. */
  watch(commands: readonly (readonly unknown[])[], connection: SendingConnection): (() => Promise<void>) | undefined;
}

/** The part of a `Connection` that a guard uses. */
export interface SendingConnection {
  send(command: readonly string[], maxBytes: number): Promise<Reply | undefined>;
  close(failure: unknown): void;
}

export interface Address extends HostAndPort {
  readonly side: Side;
  /**
   * The URL without its password, for use in messages. If the password also contains the user name, as in `pika~orders~x`,
   * `labelWithLogin` adds that name to the label.
   */
  readonly label: string;
  readonly isTls: boolean;
  /** CA certificates (PEM) instead of the system's. */
  readonly ca: Buffer | undefined;
  /** The name that certificates are verified against, instead of the host. */
  readonly tlsServerName: string | undefined;
  /** The client certificate and key (PEM), for a server that requires them. */
  readonly identity?: { readonly cert: Buffer; readonly key: Buffer } | undefined;
  /** Empty if the URL has no user. */
  readonly user: string;
  readonly password: string;
  /** If set, this file is read at each login, and overrides `password`. */
  readonly passwordFile?: PasswordFile | undefined;
  /** The table to enter after the login. Only the administrator needs it, because every other login belongs to one table. */
  readonly table?: string | undefined;
  /** Undefined if the URL has no database number. */
  readonly database: number | undefined;
  /** If true, `ca` may contain the server's own certificate instead of a root CA (certificate pinning). */
  readonly isPinned?: boolean;
  /** Maps a node's announced address to the address to connect to. Set if announced addresses are unreachable from this machine. */
  readonly route?: (node: HostAndPort) => HostAndPort;
  readonly observer?: CommandObserver | undefined;
  readonly guard?: ReplyGuard | undefined;
}

/** The settings of the source or the target, as given on the command line and in the environment. */
export interface GivenEnd {
  readonly url: string;
  readonly passwordFile?: string | undefined;
  readonly passwordVariable?: string | undefined;
  readonly caFile?: string | undefined;
  readonly tlsServerName?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

const DEFAULT_PORT = 6379;

/**
 * Parses and validates the settings. The password is taken from the file, or else the URL, or else the environment variable.
 * @throws OperatingError `InvalidOption`
 */
export function readAddress(side: Side, given: GivenEnd | Address): Address {
  if ("side" in given) return given;
  const url = URL.parse(given.url);
  const user = decode(url?.username);
  const password = decode(url?.password);
  const isRight = url !== null && /^rediss?:$/.test(url.protocol) && /^(\/\d{0,9})?$/.test(url.pathname);
  if (!isRight || url.hostname === "" || url.search + url.hash !== "" || user === undefined || password === undefined) {
    const form = "redis[s]://[user[:password]@]host[:port][/database]";
    throw invalid(`the ${side} is not a URL of the form ${form}; write / ? # % in a password as %2F %3F %23 %25`);
  }
  const isTls = url.protocol === "rediss:";
  if (given.caFile !== undefined && !isTls)
    throw invalid(`--${side}-ca-file needs a ${side} that begins with rediss://`);
  const { tlsServerName } = given;
  if (tlsServerName !== undefined && !isTls)
    throw invalid(`--${side}-tls-server-name needs a ${side} that begins with rediss://`);
  if (tlsServerName !== undefined && (!/^[\w.-]+$/.test(tlsServerName) || isIP(tlsServerName) !== 0))
    throw invalid(`--${side}-tls-server-name must be a DNS name without a port, such as demo.default.svc`);
  if (given.certFile !== undefined && given.keyFile !== undefined && !isTls)
    throw invalid(`--${side}-cert-file needs a ${side} that begins with rediss://`);
  const port = url.port === "" ? DEFAULT_PORT : Number(url.port);
  const database = url.pathname.length > 1 ? Number(url.pathname.slice(1)) : undefined;
  const path = database === undefined ? "" : `/${database}`;
  const inFile = read(given.passwordFile, `--${side}-password-file`);
  const passwordFile = inFile && new PasswordFile(given.passwordFile as string, inFile);
  const chosen = passwordFile?.read() ?? (password || (given.passwordVariable ?? ""));
  // Refuse `redis://word@host` unless a file or a variable supplies the password.
  // The user may mean `word` as the password, as redis-cli does. We would treat it as a user name, and so leak it in messages.
  if (user !== "" && chosen === "") {
    const forms = "redis://:PASSWORD@host for a password alone, or redis://TABLE:any@host for a table without one";
    throw invalid(`the ${side} has a user and no password: write ${forms}`);
  }
  return {
    side,
    label: `${url.protocol}//${user === "" ? "" : `${url.username}@`}${url.hostname}:${port}${path}`,
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port,
    isTls,
    ca: read(given.caFile, `--${side}-ca-file`),
    tlsServerName,
    identity: readIdentity(given, `--${side}-`),
    user,
    password: chosen,
    passwordFile,
    database,
  };
}

/**
 * Reads a client certificate and its key. Returns undefined if neither file is given.
 * @param prefix how the two flags' names begin, for error messages.
 * `--target-` gives `--target-cert-file` and `--target-key-file`.
 * @throws OperatingError `InvalidOption`
 */
export function readIdentity(
  { certFile, keyFile }: Pick<GivenEnd, "certFile" | "keyFile">,
  prefix: string,
): Address["identity"] {
  const [certFlag, keyFlag] = [`${prefix}cert-file`, `${prefix}key-file`];
  const [cert, key] = [read(certFile, certFlag), read(keyFile, keyFlag)];
  if (cert === undefined && key === undefined) return undefined;
  if (cert === undefined || key === undefined) throw invalid(`${certFlag} and ${keyFlag} must be given together`);
  const problem = `${certFlag} and ${keyFlag} must be a certificate and its unencrypted key, as PEM`;
  if (cert.length === 0 || key.length === 0) throw invalid(`${problem}: a file is empty`);
  try {
    createSecureContext({ cert, key });
  } catch (error) {
    throw invalid(`${problem}: ${messageOf(error)}`);
  }
  return { cert, key };
}

/**
 * Parses a `host:port` from a reply such as MOVED or CLUSTER NODES.
 * @param beside the node that sent the reply. Its host is used if the host in `text` is empty or `?`.
 */
export function parseAnnounced(text: string, beside: HostAndPort): HostAndPort {
  const colon = text.lastIndexOf(":");
  const host = text.slice(0, colon).replace(/^\[(.*)\]$/, "$1");
  return { host: host === "" || host === "?" ? beside.host : host, port: Number(text.slice(colon + 1)) };
}

function decode(text: string | undefined): string | undefined {
  try {
    return decodeURIComponent(text ?? "");
  } catch {
    return undefined;
  }
}

function read(path: string | undefined, flag: string): Buffer | undefined {
  try {
    return path === undefined ? undefined : readFileSync(path);
  } catch (error) {
    throw invalid(`${flag} cannot be read: ${messageOf(error)}`);
  }
}

function invalid(message: string): OperatingError {
  return new OperatingError("InvalidOption", message);
}
