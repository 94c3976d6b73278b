/** A connection's login as a user of a table. It picks up changes to the user's rules, and ends when the user is deleted. */

import type { ScriptCaller } from "../../base/argv.ts";
import type { Tables, TableView } from "../../calls/tables.ts";
import type { Caller } from "../../commands/table/permit.ts";
import type { Permissions } from "../../meta/acl/permissions.ts";
import { loginOf, type TableUser } from "../../meta/tables/table-users.ts";

/** The empty rules that apply to a deleted user's connection until it is closed. */
const NO_RULES = "";

export class UserLogin implements Caller {
  readonly table: TableView;
  readonly login: string;
  permissions: Permissions;
  /** Whether the user has `readFrom: Local`. */
  readsLocally: boolean;
  readonly #tables: Tables;
  readonly #user: Pick<TableUser, "name" | "id">;

  constructor(tables: Tables, table: TableView, user: Pick<TableUser, "name" | "id" | "rules" | "readFrom">) {
    this.table = table;
    this.login = loginOf(table.name, user.name);
    this.permissions = tables.permissions.of(user.rules);
    this.readsLocally = user.readFrom === "Local";
    this.#tables = tables;
    this.#user = user;
  }

  /**
   * Reloads the user's rules from the latest topology, and returns how they changed.
   * A user that was recreated under the same name counts as "deleted".
   */
  refresh(): "same" | "changed" | "deleted" {
    const found = this.table.exists ? this.table.findUser(this.#user.name) : undefined;
    const user = found?.id === this.#user.id ? found : undefined;
    this.readsLocally = user?.readFrom === "Local";
    if (user?.rules === this.permissions.text) return "same";
    this.permissions = this.#tables.permissions.of(user?.rules ?? NO_RULES);
    return user === undefined ? "deleted" : "changed";
  }

  /** Returns the login and rules that are sent with this connection's scripts to the node that runs them. */
  asScriptCaller(clientId: number): ScriptCaller {
    return { login: this.login, rules: this.permissions.text, clientId };
  }
}
