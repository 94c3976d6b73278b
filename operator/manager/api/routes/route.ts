/** One row of the API: method, path, schemas, and what answers. The row checks its input. */

import type { z } from "zod";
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

export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** Segments in braces are parameters. */
  readonly path: string;
  readonly summary: string;
  readonly query: z.ZodType | undefined;
  readonly body: z.ZodType | undefined;
  readonly reply: z.ZodType;
  /** Checks query and body, and answers. */
  readonly run: (
    call: Call,
    input: { readonly query: unknown; readonly body: unknown },
  ) => ApiReply | Promise<ApiReply>;
}

interface RouteSpec<Q, B> extends Omit<Route, "query" | "body" | "run"> {
  readonly query?: z.ZodType<Q>;
  readonly body?: z.ZodType<B>;
  readonly run: (call: Call, query: Q, body: B) => ApiReply | Promise<ApiReply>;
}

export function route<Q = undefined, B = undefined>(spec: RouteSpec<Q, B>): Route {
  return {
    ...spec,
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
