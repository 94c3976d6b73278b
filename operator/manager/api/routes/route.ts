/** One route of the API: method, path, schemas, access rule and handler. A route validates its own input. */

import type { z } from "zod";
import { assert } from "../../../../node/base/assert.ts";
import { decodeWith } from "../../../../node/base/decode.ts";
import { tableNameSchema } from "../../../../node/meta/schemas.ts";
import type { Question } from "../answers.ts";
import { type ApiReply, fault } from "../api-reply.ts";

/** The context that a route's handler gets, including the path parameters. */
export interface Call extends Question {
  readonly params: Readonly<Record<string, string>>;
  /** Aborts when the caller disconnects or the manager stops. */
  readonly signal: AbortSignal;
}

/**
 * Whether the read-only token may call a route. If the value is a function, the call is allowed and the function redacts the
 * reply. It must remove passwords, their hashes, credentials, and the keys and values of tables.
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
  /** Validates the query and the body, then runs the handler. */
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
    // The cast is safe: a redaction function only gets values that the `reply` schema has parsed.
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
