/** Resolves a cursor of SCAN on the ordered index to its position, on this node or on the peer that issued the cursor. */

import { bytesOf } from "../../commands/keys/key-search.ts";
import { isOrderedCursor, mayHaveIssued, type ScanCursors, type ScanScope } from "../../commands/keys/scan-cursors.ts";
import { type CursorQuestion, cursorQuestionCodec } from "../../wire/bus/scan-cursors.ts";
import type { Bus, Topic } from "../bus.ts";
import type { Routes } from "../routes.ts";

export class CursorPeers {
  readonly own: ScanCursors;
  readonly #routes: Routes;
  readonly #topic: Topic<CursorQuestion>;

  constructor(own: ScanCursors, bus: Bus, routes: Routes) {
    this.own = own;
    this.#routes = routes;
    this.#topic = bus.open("scanCursors", cursorQuestionCodec, {
      take: (_, question) => bytesOf(own.resume(question, question.cursor) ?? ""),
    });
  }

  /** Returns the cursor's position. Returns undefined if the issuing node has forgotten the cursor or is unreachable. */
  async resume(scope: ScanScope, cursor: number): Promise<string | undefined> {
    if (!isOrderedCursor(cursor)) return undefined;
    const position = this.own.resume(scope, cursor);
    if (position !== undefined) return position;
    const { self, topology } = this.#routes;
    for (const node of topology.nodes.keys()) {
      if (node === self || !mayHaveIssued(node, cursor)) continue;
      const answer = await this.#topic.ask(node, { ...scope, cursor });
      if (answer?.length) return answer.toString("latin1");
    }
    return undefined;
  }
}
