/**
 * A proxy between Redis's ACL test suite and a node, which translates the intended differences.
 * It never changes whether a command is allowed.
 * - The suite's user `x` becomes `default_x`, with each `_` in `x` replaced by `.`.
 * - The suite's user `default` becomes the table's login, whose password the proxy knows.
 * - In the suite, users with `+acl` manage users, but on our nodes only the table's login can. If the connection's user may run
 *   ACL LIST, the proxy therefore sends that user's management commands on a connection of the table's login.
 * - In the suite, a connection outlives its own password, but our nodes close it. So before a user revokes its own login, the proxy
 *   moves the connection to a spare password, which the change then keeps.
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { Decoder } from "../../../node/resp/decoder.ts";
import { encode, RespClient } from "../clients/resp-client.ts";

const TABLE = "default";
const PREFIX = `${TABLE}_`;
const ABOUT_USERS = /^acl (setuser|deluser|getuser|dryrun|list|users|log)$/;
const REVOKING_RULE = /^(reset|resetpass|off|[<!].*)$/i;
const SPARE_PASSWORD = "spare";

export interface SuiteTarget {
  readonly port: number;
  /** The password of the table `default`. */
  readonly password: string;
}

/** Starts the proxy on a free loopback port. */
export async function startAclSuiteProxy(target: SuiteTarget): Promise<{ server: Server; port: number }> {
  const server = createServer((socket) => void new ProxiedClient(socket, target).serve().catch(() => socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { server, port: (server.address() as AddressInfo).port };
}

class ProxiedClient {
  readonly #socket: Socket;
  readonly #target: SuiteTarget;
  #user = TABLE;
  /** The user of a pending AUTH or HELLO. The connection switches to this user unless the next reply is an error. */
  #nextUser: string | undefined;
  #unsent = "";
  /** Set while the next reply of the node answers the proxy's own AUTH. */
  #onOwnReply: (() => void) | undefined;

  constructor(socket: Socket, target: SuiteTarget) {
    this.#socket = socket.on("error", () => {});
    this.#target = target;
  }

  async serve(): Promise<void> {
    const { port, password } = this.#target;
    const login = ["auth", TABLE, password];
    const owner = await RespClient.connect(port);
    const node = connect({ host: "127.0.0.1", port, noDelay: true }).on("error", () => {});
    try {
      await owner.exchange([login]);
      node.write(encode(login));
      await once(node, "data");
      node.on("data", (chunk: Buffer) => (this.#onOwnReply ? this.#onOwnReply() : this.#reply(chunk)));
      let running: Promise<void> = Promise.resolve();
      // If a command deletes the connection's own user, the node closes the connection. Relay the command's reply before closing.
      node.on("close", () => void running.finally(() => this.#socket.end()));
      const decoder = new Decoder();
      for await (const chunk of this.#socket) {
        decoder.feed(chunk as Buffer);
        while (decoder.next() === "command") {
          const { argv } = decoder;
          running = this.#send(
            Array.from({ length: argv.count }, (_, i) => argv.text(i)),
            { node, owner },
          );
          await running;
        }
      }
    } finally {
      owner.close();
      node.destroy();
    }
  }

  async #send(given: readonly string[], { node, owner }: { node: Socket; owner: RespClient }): Promise<void> {
    const words = this.#translate(given);
    if (this.#user !== TABLE && ABOUT_USERS.test(words.slice(0, 2).join(" ").toLowerCase())) {
      const [verdict] = await owner.exchange([["acl", "dryrun", this.#user, "acl", "list"]]);
      if (String(verdict) === "+OK\r\n") {
        const isOwn = words[1]?.toLowerCase() === "setuser" && words[2] === this.#user;
        if (isOwn && words.slice(3).some((rule) => REVOKING_RULE.test(rule))) {
          await this.#useSparePassword({ node, owner });
          words.push("on", `>${SPARE_PASSWORD}`);
        }
        this.#reply((await owner.exchange([words]))[0] as Buffer);
        return;
      }
    }
    node.write(encode(words));
  }

  async #useSparePassword({ node, owner }: { node: Socket; owner: RespClient }): Promise<void> {
    // A `nopass` user accepts the spare password already. Adding it would end `nopass`, and so close the connection.
    const [description] = await owner.exchange([["acl", "getuser", this.#user]]);
    if (!String(description).includes("nopass"))
      await owner.exchange([["acl", "setuser", this.#user, `>${SPARE_PASSWORD}`]]);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onOwnReply = resolve;
    node.write(encode(["auth", this.#user, SPARE_PASSWORD]));
    await promise;
    this.#onOwnReply = undefined;
  }

  #translate(given: readonly string[]): string[] {
    const words = [...given];
    const [name = "", sub = ""] = words.map((word) => word.toLowerCase());
    const rename = (at: number) => {
      if (words[at] !== undefined && words[at] !== TABLE) words[at] = PREFIX + words[at].replaceAll("_", ".");
    };
    const logIn = (at: number) => {
      rename(at);
      if (words[at] === TABLE) words[at + 1] = this.#target.password;
      this.#nextUser = words[at];
    };
    if (name === "auth" && words.length === 3) logIn(1);
    if (name === "acl" && ["setuser", "getuser", "dryrun"].includes(sub)) rename(2);
    for (let at = 2; at < words.length; at++) {
      if (name === "acl" && sub === "deluser") rename(at);
      if (name === "hello" && given[at - 1]?.toLowerCase() === "auth") logIn(at);
    }
    return words;
  }

  /**
   * Relays the complete RESP tokens to the client, with the table's prefix removed from user names. Buffers an incomplete token.
   */
  #reply(chunk: Buffer): void {
    let rest = this.#unsent + chunk.toString("latin1");
    if (this.#nextUser !== undefined && !rest.startsWith("-")) this.#user = this.#nextUser;
    this.#nextUser = undefined;
    let out = "";
    for (let end = rest.indexOf("\r\n"); end >= 0; end = rest.indexOf("\r\n")) {
      const sizeBytes = /^[$=]\d/.test(rest) ? Number(rest.slice(1, end)) : undefined;
      const tokenEnd = sizeBytes === undefined ? end : end + 2 + sizeBytes;
      if (rest.length < tokenEnd + 2) break;
      const text = rest.slice(sizeBytes === undefined ? 0 : end + 2, tokenEnd).replaceAll(PREFIX, "");
      out += sizeBytes === undefined ? `${text}\r\n` : `${rest[0]}${text.length}\r\n${text}\r\n`;
      rest = rest.slice(tokenEnd + 2);
    }
    this.#unsent = rest;
    this.#socket.write(out, "latin1");
  }
}
