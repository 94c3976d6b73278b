/**
 * Records the denied commands of scripts in ACL LOG. The entry goes to the node that the script's client is connected to, like
 * that client's other entries. If the client has disconnected, the node that ran the script keeps the entry.
 */

import type { Bus, Topic } from "../../calls/bus.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ScriptDenial } from "../../scripts/script-context.ts";
import { type ScriptDenialMessage, scriptDenialCodec } from "../../wire/bus/script-denial.ts";
import type { ClientList } from "../admin/client-list.ts";

const TAKEN = Buffer.of(1);

export class ScriptDenials {
  readonly #clients: ClientList;
  readonly #topic: Topic<ScriptDenialMessage>;

  constructor(bus: Bus, clients: ClientList) {
    this.#clients = clients;
    this.#topic = bus.open("scriptDenials", scriptDenialCodec, {
      take: (_from, message) => (this.#takeIfLocal(message) ? TAKEN : undefined),
    });
  }

  /** Records that ACL rules denied a command of a script running on this node. The entry goes to the ACL LOG of the client's node. */
  note(table: number, { reason, object, caller: { login, clientId } }: ScriptDenial): void {
    const message = { table: table as TableId, clientId, login, reason, object };
    if (this.#takeIfLocal(message)) return;
    void this.#topic.askAll(message).then((answers) => {
      if (![...answers.values()].some((answer) => answer.equals(TAKEN))) this.#log(message, `id=${clientId}`);
    });
  }

  #takeIfLocal(message: ScriptDenialMessage): boolean {
    const client = this.#clients.find(message.clientId);
    // If the client has since switched tables, its details must not appear in this table's log.
    if (client?.session.access.table.id !== message.table) return false;
    this.#log(message, this.#clients.describe(client));
    return true;
  }

  #log({ table, reason, object, login }: ScriptDenialMessage, client: string): void {
    this.#clients.aclLog.noteDenial(table, { reason, context: "lua", object, userName: login, client });
  }
}
