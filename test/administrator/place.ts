/** A place is a Redis server or a Pika table. This class holds the test's connection to a place, and the model's state for it. */

import { type Contents, readContents } from "../migration/checker.ts";
import { RespClient, type Words } from "../support/clients/resp-client.ts";
import { waitFor } from "../support/wait-for.ts";
import { DATABASES, databaseOf, familyOf, isData, selectKeys } from "./keys.ts";
import { isApproximate, type PlaceSetup, RIGHTS, type User } from "./setup.ts";
import type { Writer } from "./writer.ts";

/** Every login has this password. */
export const PASSWORD = "secret";
/** The `maxmemory` of a Redis with limited memory. An empty Redis uses about half of this. */
export const SMALL_MAXMEMORY = "2mb";

export class Place {
  readonly name: string;
  readonly isTable: boolean;
  readonly isApproximate: boolean;
  readonly limit: string | undefined;
  /** All keys that the last `audit` found, including the temporary keys of imports and the short-lived keys of applications. */
  listed: readonly string[] = [];
  /** The application that is continuously writing to this place, if any. */
  writer: Writer | undefined;
  /** The number of the last step that has certainly written to this place. */
  writtenStep = 0;
  /** The number of the last step that may have written to this place. */
  touchedStep = 0;
  /** The keys that the next audit must find. */
  #protected: readonly string[] = [];
  readonly #port: number;
  #client: RespClient | undefined;

  constructor(setup: PlaceSetup, port: number) {
    const { name, kind, limit } = setup;
    this.name = name;
    this.isTable = kind === "table";
    this.isApproximate = isApproximate(setup);
    this.limit = limit;
    this.#port = port;
  }

  /** Returns the applications' keys in these databases, as of the last `audit`. */
  keysIn(databases = DATABASES): string[] {
    return this.listed.filter((name) => isData(name) && databases.includes(databaseOf(name)));
  }

  /** Whether the key belongs to the running application, and so may change at any moment. */
  isLive(name: string): boolean {
    return familyOf(name) === this.writer?.family;
  }

  /** Allows the current step to delete the keys for which `mayGo` returns true. */
  release(mayGo: (name: string) => boolean): void {
    this.#protected = this.#protected.filter((name) => !mayGo(name));
  }

  /**
   * Lists all keys, and returns those that have disappeared without `release`. The next audit expects the keys that exist now.
   */
  async audit(): Promise<string[]> {
    const list = async (database: number) =>
      ((await this.send(database, [["KEYS", "*"]]))[0] as string[]).map((key) => `${database} ${key}`);
    const found = new Set<string>();
    for (const database of DATABASES) for (const name of await list(database)) found.add(name);
    const lost = this.#protected.filter((name) => !found.has(name));
    this.listed = [...found].sort();
    this.#protected = (this.limit ?? "noeviction") === "noeviction" ? this.keysIn() : [];
    return lost;
  }

  async read(): Promise<Contents> {
    // Lift `maxmemory` during the read. Redis counts the reading client's buffers against it, and would evict keys.
    const isLifted = !this.isTable && this.limit !== undefined;
    if (isLifted) await this.send(0, [["CONFIG", "SET", "maxmemory", 0]]);
    const url = `redis://${this.#loginOf("owner")}:${PASSWORD}@127.0.0.1:${this.#port}`;
    const contents = await readContents({ urls: [url], databases: DATABASES });
    if (isLifted) await this.send(0, [["CONFIG", "SET", "maxmemory", SMALL_MAXMEMORY]]);
    return selectKeys(contents, isData);
  }

  /** Creates the user, and returns its URL without the password. */
  async admit(user: User, host = "127.0.0.1"): Promise<string> {
    const login = this.#loginOf(user);
    const rules = `reset on >${PASSWORD} ~* &* +@all ${RIGHTS[user].rules}`.split(" ");
    // Create each user only once.
    // Another ACL SETUSER would invalidate the keys that a running import watches with CLIENT TRACKING.
    if (user !== "owner" && (await this.send(0, [["ACL", "GETUSER", login]]))[0] === null) {
      await this.send(0, [["ACL", "SETUSER", login, ...rules]]);
      if (user !== "disabled") (await this.connect(user)).close();
    }
    return `redis://${login}@${host}:${this.#port}`;
  }

  /**
   * Runs the commands in this database, and returns their replies.
   * @throws ReplyError if a reply is an error.
   */
  async send(database: number, commands: readonly Words[]): Promise<unknown[]> {
    if (!this.#client?.isOpen) this.#client = await this.connect();
    return (await this.#client.askAll([["SELECT", database], ...commands])).slice(1);
  }

  connect(user: User = "owner"): Promise<RespClient> {
    const logIn = async () => {
      const client = await RespClient.connect(this.#port, { timeoutMs: 120_000 });
      if ((await client.call(["AUTH", this.#loginOf(user), PASSWORD])) === "OK") return client;
      return void client.close();
    };
    return waitFor(logIn, { what: `a login at ${this.name}` });
  }

  disconnect(): void {
    this.#client?.close();
  }

  #loginOf(user: User): string {
    if (user === "owner") return this.isTable ? this.name : "default";
    return this.isTable ? `${this.name}_${user}` : user;
  }
}
