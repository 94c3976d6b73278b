/** One row of the API: method, path, schemas, who may call it, and what answers. The row checks its input. */

import type { z } from "zod";
import { assert } from "../../../../node/base/assert.ts";
import { decodeWith } from "../../../../node/base/decode.ts";
import { tableNameSchema } from "../../../../node/meta/schemas.ts";
import type { Question } from "../answers.ts";
import { type ApiReply, fault } from "../api-reply.ts";

/** One call, checked: the path's parameters and the decoded query and body. */
export interface Call extends Question {
  readonly params: Readonly<Record<string, string>>;
  /** Aborts when the caller went away or the manager stops. */
  readonly signal: AbortSignal;
}

/**
 * What the read-only token may do with a route. A function allows it, and removes from the reply what such a caller must
 * not see: passwords, their hashes, credentials, and the keys and values of tables.
 */
type ReadOnlyAccess<R> = "refused" | "allowed" | ((reply: R) => R);

export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Segments in braces are parameters. */
  readonly path: string;
  readonly summary: string;
  readonly query: z.ZodType | undefined;
  readonly body: z.ZodType | undefined;
  readonly reply: z.ZodType;
  readonly readOnly: ReadOnlyAccess<object>;
  /** Checks query and body, and answers. */
  readonly run: (
    call: Call,
    input: { readonly query: unknown; readonly body: unknown },
  ) => ApiReply | Promise<ApiReply>;
}

interface RouteSpec<Q, B, R> extends Omit<Route, "query" | "body" | "reply" | "readOnly" | "run"> {
  readonly query?: z.ZodType<Q>;
  readonly body?: z.ZodType<B>;
  readonly reply: z.ZodType<R>;
  readonly readOnly: ReadOnlyAccess<NoInfer<R>>;
  readonly run: (call: Call, query: Q, body: B) => ApiReply | Promise<ApiReply>;
}

export function route<Q = undefined, B = undefined, R = object>(spec: RouteSpec<Q, B, R>): Route {
  assert(spec.method === "GET" || spec.readOnly === "refused", "the read-only token may only GET");
  return {
    ...spec,
    // The function is given only what `reply` has parsed.
    readOnly: spec.readOnly as ReadOnlyAccess<object>,
    query: spec.query,
    body: spec.body,
    run: (call, input) => {
      if (call.params.name !== undefined) {
        const name = decodeWith(tableNameSchema, call.params.name);
        if (!name.ok) return fault("BadRequest", `table name: ${name.message}`, "name");
      }
      const query =
        spec.query === undefined ? { ok: true as const, value: undefined as Q } : decodeWith(spec.query, input.query);
      if (!query.ok) return fault("BadRequest", `query, ${query.path}: ${query.message}`, query.path);
      const body =
        spec.body === undefined ? { ok: true as const, value: undefined as B } : decodeWith(spec.body, input.body);
      if (!body.ok)
        return fault("BadRequest", `body${body.path === "" ? "" : `, ${body.path}`}: ${body.message}`, body.path);
      return spec.run(call, query.value, body.value);
    },
  };
}
