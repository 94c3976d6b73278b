/**
 * The users that ACL SETUSER creates on a node without managers. They are kept in `users.json` of the data directory
 * (docs/formats/metadata.md, "Users"), and added to the table `default` of the topology.
 * Invariants: changes run one after the other, and each is on disk before it takes effect.
 * Refuses to start with a damaged file, since the next change would overwrite it.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { decodeJson } from "../base/decode.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { replaceFileInBackground } from "../base/files/whole-file.ts";
import type { Service } from "../base/lifecycle.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import type { UserChange } from "../meta/api/users-api.ts";
import { countSchema, tableUsersSchema } from "../meta/schemas.ts";
import { changeUsers, createUserStore, userRefusal } from "../meta/tables/user-changes.ts";
import { MAX_WAITING_CHANGES, type UserStore } from "../meta/tables/user-store.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";

const FILE_NAME = "users.json";
const TABLE = "default";

const fileSchema = z.object({
  schema: z.literal("users"),
  version: z.literal(1),
  nextId: countSchema,
  users: tableUsersSchema.optional(),
});
type UsersFile = z.infer<typeof fileSchema>;

export class StoredUsers implements TopologySource, Service {
  readonly isConfirmed = true;
  readonly store: UserStore = createUserStore((table, change) => this.#enqueue(table, change));
  readonly #inner: TopologySource;
  readonly #path: string;
  readonly #listeners = new Set<() => void>();
  #file: UsersFile;
  #changeCount = 0;
  readonly #changes = new SerialQueue();
  #waitingCount = 0;

  /** @throws OperatingError `BadUsersFile` if the file cannot be read or understood. */
  constructor(inner: TopologySource, directory: string) {
    this.#inner = inner;
    this.#path = join(directory, FILE_NAME);
    this.#file = readUsersFile(this.#path);
  }

  current(): Topology | undefined {
    const topology = this.#inner.current();
    const { users } = this.#file;
    if (topology === undefined || (users === undefined && this.#changeCount === 0)) return topology;
    const tables = [...topology.tables].map(
      ([id, table]) => [id, table.name === TABLE ? { ...table, users } : table] as const,
    );
    return { ...topology, epoch: topology.epoch + this.#changeCount, tables: new Map(tables) };
  }

  onChange(changed: () => void): () => void {
    const forget = this.#inner.onChange(changed);
    this.#listeners.add(changed);
    return () => {
      forget();
      this.#listeners.delete(changed);
    };
  }

  async start(): Promise<void> {}

  /** Waits for pending changes, because the data directory is released afterwards. */
  async stop(): Promise<void> {
    await this.#changes.settled();
  }

  async #enqueue(table: string, change: UserChange): Promise<number> {
    if (table !== TABLE) throw userRefusal(`a node without managers has users only in the table ${TABLE}`);
    if (this.#waitingCount >= MAX_WAITING_CHANGES)
      throw userRefusal("too many changes of users are waiting: try again");
    this.#waitingCount++;
    return await this.#changes.run(() => this.#apply(change)).finally(() => this.#waitingCount--);
  }

  async #apply(change: UserChange): Promise<number> {
    const { users, nextId } = this.#file;
    const changed = changeUsers({ name: TABLE, users }, change, { newId: nextId, hasTable: () => false });
    if (typeof changed === "string") throw userRefusal(changed);
    if (changed.users === users) return 0;
    const file = { ...this.#file, nextId: nextId + 1, users: changed.users };
    try {
      await replaceFileInBackground(this.#path, JSON.stringify(file));
    } catch (error) {
      throw userRefusal(`the change is not applied, because ${FILE_NAME} cannot be written: ${codeOf(error)}`);
    }
    this.#file = file;
    this.#changeCount++;
    for (const listener of [...this.#listeners]) listener();
    return changed.deletedCount;
  }
}

function readUsersFile(path: string): UsersFile {
  const refuse = (problem: string) => {
    const text = `${path} cannot be used: ${problem}; fix it, or remove it to start without the users of ACL SETUSER`;
    return new OperatingError("BadUsersFile", text, { data: { path } });
  };
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return { schema: "users", version: 1, nextId: 1 };
    throw refuse(messageOf(error));
  }
  const decoded = decodeJson(fileSchema, text);
  if (!decoded.ok) throw refuse(`${decoded.path || "it"} ${decoded.message}`);
  return decoded.value;
}
